version: 2
models:
  - name: orders
    columns:
      - name: customer
        data_tests:
          - relationships: {to: "ref('customers')", field: customer}
  - name: latest_orders
    columns:
      - name: id
        data_tests: [unique, not_null]
      - name: status
        data_tests:
          - accepted_values: {values: [open, paid]}
