import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.*;
import java.util.*;

/** Prints what the JDBC driver returns; test_jdbc.py checks it. */
public class JdbcClient {
    static void print(String label, ResultSet rows, String... columns) throws SQLException {
        List<String> values = new ArrayList<>();
        while (rows.next()) {
            for (String column : columns) values.add(rows.getString(column));
        }
        System.out.println(label + ": " + String.join(" ", values));
    }

    public static void main(String[] args) throws Exception {
        try (Connection connection = DriverManager.getConnection(args[0], "swath", args[1])) {
            // The driver prepares a statement on the server, in binary format, after five runs.
            String getValue = Files.readString(Path.of(args[2])).replace("= $key", "= ?");
            PreparedStatement lookup = connection.prepareStatement(getValue);
            lookup.setInt(1, 3);
            for (int run = 0; run < 7; run++) lookup.executeQuery().close();
            print("get_value", lookup.executeQuery(), "value");

            PreparedStatement typed = connection.prepareStatement(
                "SELECT DATE '2024-01-31' = ? AS d, TIMESTAMP '2024-01-31 10:00:00' = ? AS t,"
                    + " ? * 2 AS n, ? AS s, len(?) AS a, TIMESTAMPTZ '2024-01-30 15:00:00Z' = ? AS z");
            typed.setDate(1, java.sql.Date.valueOf("2024-01-31"));
            typed.setTimestamp(2, Timestamp.valueOf("2024-01-31 10:00:00"));
            typed.setBigDecimal(3, new BigDecimal("1.25"));
            typed.setString(4, "it's");
            typed.setArray(5, connection.createArrayOf("int4", new Integer[] {1, 2}));
            typed.setDate(6, java.sql.Date.valueOf("2024-01-31"));
            print("parameters", typed.executeQuery(), "d", "t", "n", "s", "a", "z");
            print("zone", connection.createStatement().executeQuery(
                "SELECT hour(TIMESTAMPTZ '2024-01-01 00:00:00Z') AS h"), "h");

            DatabaseMetaData metadata = connection.getMetaData();
            print("schemas", metadata.getSchemas(null, "pub%"), "TABLE_SCHEM");
            print("catalogs", metadata.getCatalogs(), "TABLE_CAT");
            print("tables", metadata.getTables(null, "public", "%", null), "TABLE_NAME");
            print("views", metadata.getTables(null, null, "%", new String[] {"VIEW"}), "TABLE_NAME");
            print("columns", metadata.getColumns(null, "public", "items", "%"),
                "COLUMN_NAME", "TYPE_NAME", "IS_NULLABLE");
            print("keys", metadata.getPrimaryKeys(null, "public", "items"), "COLUMN_NAME");
            print("references", metadata.getImportedKeys(null, "public", "items"), "FK_NAME");
            print("indexes", metadata.getIndexInfo(null, "public", "items", false, true), "INDEX_NAME");
            print("functions", metadata.getFunctions(null, "public", "%"), "FUNCTION_NAME");
            System.out.println("types: " + metadata.getTypeInfo().next());
            System.out.println("keywords: " + metadata.getSQLKeywords().contains("vacuum"));
            ResultSet item = connection.createStatement().executeQuery("SELECT price, tags FROM items");
            item.next();
            System.out.println("item: " + item.getMetaData().getScale(1) + " " + item.getBigDecimal(1)
                + " " + Arrays.toString((Object[]) item.getArray(2).getArray()));

            PreparedStatement insert = connection.prepareStatement("INSERT INTO items (id) VALUES (?)");
            for (int id = 2; id < 5; id++) {
                insert.setInt(1, id);
                insert.addBatch();
            }
            System.out.println("batch: " + Arrays.toString(insert.executeBatch()));

            connection.setAutoCommit(false);
            try (Statement cursor = connection.createStatement()) {
                cursor.setFetchSize(100);
                ResultSet rows = cursor.executeQuery("SELECT i FROM range(1000000000000000) t(i)");
                for (int row = 0; row <= 250; row++) rows.next();
                System.out.println("cursor: " + rows.getLong(1));
            }
            connection.rollback();

            try (Statement slow = connection.createStatement()) {
                slow.setQueryTimeout(1);
                slow.executeQuery(args[3]);
            } catch (SQLException error) {
                System.out.println("timeout: " + error.getSQLState());
                connection.rollback();
            }
            System.out.println("valid: " + connection.isValid(60) + " " + connection.getSchema());
        }
    }
}
