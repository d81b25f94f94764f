-- Connected components: labels each node with the smallest node ID that it can reach, following
-- edges in both directions. UNION discards rows that were already found, which ends the recursion.
WITH RECURSIVE
    links AS (
        SELECT source AS a, target AS b FROM 'queries/graph/edges.csv' AS edges
        UNION
        SELECT target, source FROM 'queries/graph/edges.csv' AS edges
    ),
    reach AS (
        SELECT a AS node, a AS other FROM links
        UNION
        SELECT reach.node, links.b FROM reach JOIN links ON reach.other = links.a
    )
SELECT node, min(other) AS component
FROM reach
GROUP BY node
ORDER BY node;
