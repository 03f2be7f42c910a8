# Converted from Kafka Connect.
#
# Before the first start:
#   bootstrap.servers: set source.kafka.brokers and its login, or convert again with --worker or --brokers
#   name: stop the connector; twgd continues from the offsets of its consumer group
#   transforms.unwrap.type: deletes remove their rows, as in Debezium 3.3; if your release drops them by default, set deletes: ignore
#   value.converter.basic.auth.user.info: set the environment variable CUSTOMERS_SINK_REGISTRY_USER to the registry's user
#   value.converter.basic.auth.user.info: set the environment variable CUSTOMERS_SINK_REGISTRY_PASSWORD to the registry's password
#   connection.password: put the password into the environment variable PGPASSWORD, or into ~/.pgpass
#   insert.mode: an existing table needs twgd's metadata columns; with create: true its owner adds them, and otherwise the status shows the ALTER TABLE
#   fields.whitelist: if a topic's schema lacks one of these fields, remove that field from the query
#   errors.deadletterqueue.topic.name: rejects are written with the consumer's login, and have other headers than Connect's
#   raw.to: twgd first stores every record here; a cluster needs a bucket (use --raw)
#
# Not needed in twgd:
#   tasks.max
version: 2
registries:
  - name: customers-sink
    confluent:
      urls: ['https://registry:8081']
      user: "${CUSTOMERS_SINK_REGISTRY_USER}"
      password: "${CUSTOMERS_SINK_REGISTRY_PASSWORD}"
streams:
  - name: customers-sink
    source:
      kafka:
        brokers: ['localhost:9092']
        topics: [shop.public.customers]
        group: connect-Customers Sink
        start: committed
    raw:
      to: file:///var/lib/twgd/raw
    decode:
      value:
        registry: customers-sink
        unwrap: debezium
        nanoseconds: truncate
        connector: jdbc
        nulls: default
        debezium_types: encoded
        truncates: ignore
      key:
        registry: customers-sink
    tables:
      - name: t1_mask
        sql: |
          select * replace (zero_like("card") as "card")
          from "customers-sink"
      - name: t2_fields
        sql: |
          select "id", "name"
          from t1_mask
    sinks:
      - name: db
        from: t2_fields
        postgres:
          dsn: postgres://db:5432/shop?search_path=sales&sslmode=verify-full&user=connect
          table: customers_copy
          create: true
          rows: typed
          columns: jdbc_quoted
          batch:
            rows: 3000
          keep: latest
          key: [tenant, id]
          metadata: key
    quarantine:
      kafka:
        brokers: ['localhost:9092']
        topic: customers-dlq
