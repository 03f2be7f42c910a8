# Converted from Kafka Connect.
#
# Before the first start:
#   bootstrap.servers: set source.kafka.brokers and its login, or convert again with --worker or --brokers
#   name: the connector's group can be ahead of its table: pause the producers, let the connector commit once more, and only then stop it; `twgd validate --connect` checks the result
#   name: stop the connector; twgd continues from the offsets of its consumer group
#   iceberg.catalog.credential: set the environment variable EVENTS_CATALOG_CLIENT_ID to the part before the colon
#   iceberg.catalog.credential: set the environment variable EVENTS_CATALOG_CLIENT_SECRET to the part after the colon
#   iceberg.tables: twgd adds metadata columns to the table; `twgd validate --connect` checks an existing one
#   iceberg.tables: like the connector, twgd expires no snapshots; if no other job does, remove snapshots.keep
#   raw.to: twgd first stores every record here; a cluster needs a bucket (use --raw)
#
# Not needed in twgd:
#   iceberg.control.topic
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
        unwrap: connect
        nanoseconds: truncate
        connector: iceberg
        nulls: default
        debezium_types: encoded
    tables:
      - name: t1_rows
        sql: |
          select *
          from "events"
          where not __kafka_tombstone
    sinks:
      - name: table
        from: t1_rows
        iceberg:
          catalog:
            uri: https://catalog:8181/api/catalog
            warehouse: lake
            oauth2:
              client_id: "${EVENTS_CATALOG_CLIENT_ID}"
              client_secret: "${EVENTS_CATALOG_CLIENT_SECRET}"
              scope: PRINCIPAL_ROLE:ALL
            storage: region=us-east-1&endpoint=http://minio:9000&use_path_style=true
          table: web.events
          partition_by: [day(at), 'bucket(16, id)', country]
          roll:
            age: 1m
          create: true
          snapshots:
            keep: 0
          metadata: key
