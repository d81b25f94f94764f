-- PageRank (damping 0.85, 20 iterations): each node splits its rank equally among its targets.
-- The recursive term aggregates the ranks of the previous iteration. Each node also sends itself a
-- share of 0, so that nodes without incoming edges stay in the result.
WITH RECURSIVE
    edges AS (SELECT source, target FROM 'queries/graph/edges.csv' AS e),
    nodes AS (SELECT source AS node FROM edges UNION SELECT target FROM edges),
    shares AS (
        SELECT source, target, 1.0 / count(*) OVER (PARTITION BY source) AS share FROM edges
        UNION ALL
        SELECT node, node, 0.0 FROM nodes
    ),
    ranks AS (
        SELECT node, CAST(1 AS DOUBLE) AS rank, 0 AS round FROM nodes
        UNION ALL
        SELECT shares.target, 0.15 + 0.85 * sum(ranks.rank * shares.share), max(ranks.round) + 1
        FROM ranks
        JOIN shares ON ranks.node = shares.source
        WHERE ranks.round < 20
        GROUP BY shares.target
    )
SELECT node, round(rank, 4) AS rank
FROM ranks
WHERE round = 20
ORDER BY rank DESC, node;
