-- Length of the shortest path from node 1 to every reachable node.
-- The depth limit ends the recursion: a shortest path cannot visit more nodes than the graph has.
WITH RECURSIVE steps AS (
    SELECT 1 AS node, 0 AS step
    UNION ALL
    SELECT edges.target, steps.step + 1
    FROM steps JOIN 'queries/graph/edges.csv' AS edges ON steps.node = edges.source
    WHERE steps.step < 9
)
SELECT node, min(step) AS steps
FROM steps
GROUP BY node
ORDER BY steps, node;
