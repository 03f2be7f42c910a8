# Converted from Kafka Connect.
#
# No equivalent in twgd:
#   iceberg.tables.route-field: a new field gets the same type in all tables
#   iceberg.tables.evolve-schema-enabled: a struct gains no members: an object with a new member is also stored in _extra, and a new object gets a column of JSON text
#
# Before the first start:
#   name: the connector's group can be ahead of its table: pause the producers, let the connector commit once more, and only then stop it; `twgd validate --connect` checks the result
#   name: stop the connector; twgd continues from the offsets of its consumer group
#   iceberg.tables: a table without a route-regex gets no records, and is left out
#   iceberg.tables: twgd adds metadata columns to the table; `twgd validate --connect` checks an existing one
#   value.converter: for a timestamptz column, declare a field that is a number or has no zone in decode.value.columns, with its epoch or zone; in a column without a zone, twgd converts text with an offset to UTC, where the connector drops the offset
#   iceberg.tables: like the connector, twgd expires no snapshots; if no other job does, remove snapshots.keep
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
        connector: iceberg
    tables:
      - name: t1_rows
        sql: |
          select *
          from "events"
          where not __kafka_tombstone
      - name: t2_drop
        sql: |
          select * except ("ip")
          from t1_rows
      - name: r1_views
        sql: |
          select *
          from t2_drop
          where "kind"::text ~ '^(?:view|click)$'
      - name: r2_orders
        sql: |
          select *
          from t2_drop
          where "kind"::text ~ '^(?:order.*)$'
    sinks:
      - name: r1_views
        from: r1_views
        iceberg:
          table: web.views
          partition_by: [kind]
          catalog:
            uri: http://localhost:8181
          roll:
            age: 5m
          create: true
          columns: filled
          snapshots:
            keep: 0
          metadata: key
      - name: r2_orders
        from: r2_orders
        iceberg:
          table: web.orders
          partition_by: ['bucket(4, id)']
          catalog:
            uri: http://localhost:8181
          roll:
            age: 5m
          create: true
          columns: filled
          snapshots:
            keep: 0
          metadata: key
