# Avro from a schema registry, archived in S3 and loaded into Parquet and Postgres.
version: 2
registries:
  - {name: main, confluent: {urls: ["https://registry:8081"], user: twgd, password: "${REGISTRY_PASSWORD}"}}
streams:
  - name: orders
    source: {kafka: {brokers: [kafka:9092], topics: [orders], group: twgd-orders}}
    raw: {to: "s3://bucket/raw?region=eu-central-1", retain: 90d}
    quarantine: {retain: 90d}
    decode: {value: {registry: main}}
    audit: {time_share: 0.8}
    sinks:
      - {name: lake, parquet: {to: "s3://bucket/lake?region=eu-central-1", rows: typed, roll: {age: 10m}}}
      - {name: db, postgres: {dsn: "${PG_DSN}", table: orders, rows: typed}}
