//! Aggregates that spill give the results of plain plans.

use swath::Engine;

use crate::slt::rows;

#[test]
fn spilled_aggregates_agree_with_plain_plans() {
    let table = "CREATE TABLE t AS SELECT value AS id, value % 7 AS k, nullif(value % 501, 3) AS x,
        'a string of some length ' || (value % 307) AS s FROM range(3000)";
    for threads in [1, 3] {
        let sessions = [true, false].map(|is_plain| {
            let builder = Engine::builder().threads(threads).plain_plans(is_plain).batch_rows(200);
            let session = builder.build().expect("opens").default_session().clone();
            session.query(table).expect("a table");
            session
        });
        sessions[1].query("SET swath.frugal = on").expect("a setting");
        for sql in [
            "SELECT count(DISTINCT x), count(DISTINCT s), median(x), sum(x) FROM t",
            "SELECT count(DISTINCT x), count(DISTINCT s), median(x) FROM t WHERE x < 0",
            "SELECT k, count(DISTINCT x), count(DISTINCT s), mode(x) FROM t GROUP BY k ORDER BY k",
            "SELECT x, list(id), string_agg(s, ',') FROM t GROUP BY x ORDER BY x",
            "SELECT [k, x], min(id), median(id) FROM t GROUP BY 1 ORDER BY 2",
        ] {
            let [plain, spilled] = sessions.each_ref().map(|one| rows(&one.query(sql).expect(sql)));
            assert_eq!(spilled, plain, "{sql}");
        }
    }
}
