{{ config(materialized='incremental', unique_key='id') }}
select id, status, day from {{ ref('orders') }}
{% if is_incremental() %}
where day > (select max({{ this }}.day) from {{ this }})
{% endif %}
