-- Potential part promotion: suppliers in one nation with excess stock of certain parts.
SELECT s_name, s_address
FROM 'testdata/tpch/supplier.csv' AS supplier, 'testdata/tpch/nation.csv' AS nation
WHERE s_suppkey IN (
        SELECT ps_suppkey
        FROM 'testdata/tpch/partsupp.csv' AS partsupp
        WHERE ps_partkey IN (SELECT p_partkey FROM 'testdata/tpch/part.csv' AS part WHERE p_name LIKE 'forest%')
            AND ps_availqty > (
                SELECT 0.5 * sum(l_quantity)
                FROM 'testdata/tpch/lineitem.csv' AS lineitem
                WHERE l_partkey = ps_partkey
                    AND l_suppkey = ps_suppkey
                    AND l_shipdate >= DATE '1994-01-01'
                    AND l_shipdate < DATE '1994-01-01' + INTERVAL '1' YEAR
            )
    )
    AND s_nationkey = n_nationkey
    AND n_name = 'CANADA'
ORDER BY s_name;
