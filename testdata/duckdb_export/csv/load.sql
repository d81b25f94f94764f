COPY customers FROM 'e_csv/customers.csv' (FORMAT 'csv', allow_quoted_nulls false, force_not_null ('name', 'id'), quote '"', delimiter ',', header 1);
COPY "Odd 'name'" FROM 'e_csv/odd__name_.csv' (FORMAT 'csv', allow_quoted_nulls false, quote '"', delimiter ',', header 1);
COPY shop.orders FROM 'e_csv/shop_orders.csv' (FORMAT 'csv', allow_quoted_nulls false, force_not_null 'id', quote '"', delimiter ',', header 1);
