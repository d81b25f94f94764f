COPY customers FROM 'e_parquet/customers.parquet' (FORMAT 'parquet');
COPY "Odd 'name'" FROM 'e_parquet/odd__name_.parquet' (FORMAT 'parquet');
COPY shop.orders FROM 'e_parquet/shop_orders.parquet' (FORMAT 'parquet');
