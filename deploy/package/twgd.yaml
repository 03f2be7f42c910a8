# twgd configuration. All *.yaml files in this directory are merged, so each stream can have its own.
#
#   twgd config example                      prints every key
#   twgd validate -c /etc/twgd/conf.d --connect
#   systemctl enable --now twgd              starts it; after a change: systemctl reload twgd
#
# ${NAME} expands to a variable from /etc/twgd/env, ${file:/etc/twgd/NAME} to the contents of a file.
version: 2                                   # applies to all files in this directory
node: {data_dir: /var/lib/twgd, http_hosts: [localhost]}
streams:
  - name: orders
    source: {kafka: {brokers: [localhost:9092], topics: [orders], group: twgd-orders}}
    raw: {to: file:///var/lib/twgd/raw}      # or s3://bucket/raw
    sinks:
      - {name: lake, parquet: {to: file:///var/lib/twgd/lake}}
