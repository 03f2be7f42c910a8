# Converted from Kafka Connect.
#
# No equivalent in twgd:
#   column.mask.hash.SHA-256: these columns are excluded instead; a derived table can mask or shorten them, but raw then has their values
#   skipped.operations: replicas apply truncates, which the connector skips; to skip them, leave truncate out of the publication's option publish
#   decimal.handling.mode: a numeric with a precision is a decimal
#
# Before the first start:
#   database.sslrootcert: add sslrootcert to the DSN, as a PEM file
#   database.password: put the password into the environment variable PGPASSWORD, or into ~/.pgpass
#   slot.name: stop the connector, whose slot twgd continues; to run both, choose another slot
#   schema.include.list: check the case of the names, which Debezium ignores and twgd does not
#   table.exclude.list: check the case of the names, which Debezium ignores and twgd does not
#   column.exclude.list: check the case of the names, which Debezium ignores and twgd does not
#   column.mask.hash.SHA-256: check the case of the names, which Debezium ignores and twgd does not
#   connector.class: add sinks: the stream only fills raw, and does not write Debezium's topics
#   raw.to: twgd first stores every record here; a cluster needs a bucket (use --raw)
#
# Not needed in twgd:
#   transforms.unwrap.type: typed sinks get the row's columns
#   heartbeat.interval.ms
#   topic.prefix
#   tasks.max
version: 2
streams:
  - name: shop
    source:
      postgres:
        dsn: postgres://cdc@db:6432/shop?sslmode=verify-full
        slot: shop
        publication: shop
        copy: false
        tables: [billing.*, public.*]
        exclude_tables: [public.tmp_*]
        exclude_columns: ['*.*.email', public.users.password, public.users.token]
        migrations: follow
        copy_mode: replace
        deletes: mark
    raw:
      to: file:///var/lib/twgd/raw
