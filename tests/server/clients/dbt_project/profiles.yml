shop:
  target: test
  outputs:
    test:
      type: postgres
      host: 127.0.0.1
      port: "{{ env_var('SWATH_PORT') | as_number }}"
      user: swath
      password: "{{ env_var('SWATH_PASSWORD') }}"
      dbname: swath
      schema: shop
      threads: 4
