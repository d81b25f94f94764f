{{ config(materialized='table', schema='marts') }}
select customer, sum(amount) as total from {{ ref('orders') }} group by 1
