# Converted from Kafka Connect.
#
# Before the first start:
#   name: stop the connector; twgd continues from the offsets of its consumer group
#   iceberg.tables: a table without a route-regex gets no records, and is left out
#   iceberg.tables.route-field: each table gets the columns of all records, and a field has one type for all of them; to separate them, list the columns in each query
#   iceberg.tables: twgd adds metadata columns to the table; `twgd validate --connect` checks an existing one
#   raw.to: twgd first stores every record here; a cluster needs a bucket (use --raw)
version: 2
streams:
  - name: events
    source:
      kafka:
        brokers: ['localhost:9092']
        topics: [events]
        group: connect-events
        start: committed
    raw:
      to: file:///var/lib/twgd/raw
    decode:
      value:
        format: json
        others: infer
        infer_times: text
    tables:
      - name: t1_drop
        sql: |
          select * except ("ip")
          from "events"
      - name: r1_views
        sql: |
          select *
          from t1_drop
          where "kind"::text ~ '^(?:view|click)$'
      - name: r2_orders
        sql: |
          select *
          from t1_drop
          where "kind"::text ~ '^(?:order.*)$'
    sinks:
      - name: r1_views
        from: r1_views
        iceberg:
          table: web.views
          partition_by: [kind]
          catalog:
            uri: http://localhost:8181
          create: true
          roll:
            age: 5m
          metadata: key
      - name: r2_orders
        from: r2_orders
        iceberg:
          table: web.orders
          partition_by: ['bucket(4, id)']
          catalog:
            uri: http://localhost:8181
          create: true
          roll:
            age: 5m
          metadata: key
