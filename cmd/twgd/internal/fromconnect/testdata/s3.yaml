# Converted from Kafka Connect.
#
# No equivalent in twgd:
#   path.format: folders are named dt=YYYY-MM-DD and hour=HH
#   timezone: folders are in UTC
#
# Before the first start:
#   name: stop the connector; twgd continues from the offsets of its consumer group
#   consumer.override.ssl.truststore.location: twgd reads only PEM files: export the store, and set tls.ca_file
#   consumer.override.sasl.jaas.config: set the environment variable CLICKS_KAFKA_USERNAME to its username
#   consumer.override.sasl.jaas.config: set the environment variable CLICKS_KAFKA_PASSWORD to its password
#   topics.dir: files go to a new folder, clicks, with other names and with metadata columns; point readers at it
#   aws.access.key.id: set the environment variable AWS_ACCESS_KEY_ID
#   aws.secret.access.key: set the environment variable AWS_SECRET_ACCESS_KEY
#   raw.to: twgd first stores every record here; a cluster needs a bucket (use --raw)
#
# Not needed in twgd:
#   storage.class
version: 2
streams:
  - name: clicks
    source:
      kafka:
        brokers: ['a:9093', 'b:9093']
        topics_regex: "^(?:clicks\\..*)$"
        group: connect-clicks
        start: committed
        tls:
          enabled: true
        sasl:
          mechanism: SCRAM-SHA-512
          username: "${CLICKS_KAFKA_USERNAME}"
          password: "${CLICKS_KAFKA_PASSWORD}"
    raw:
      to: file:///var/lib/twgd/raw
    decode:
      value:
        format: json
        others: infer
        infer_times: text
    tables:
      - name: t1_rows
        sql: |
          select *
          from "clicks"
          where not __kafka_tombstone
    sinks:
      - name: lake
        from: t1_rows
        parquet:
          to: s3://lake/events/web?region=eu-central-1&endpoint=http://minio:9000&use_path_style=true
          rows: typed
          compression: snappy
          partition_by: hour
          roll:
            rows: 100000
            age: 10m
          metadata: key
