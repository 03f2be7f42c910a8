# A Go template of values that release 0.4.0 also accepts.
version: 2
replicas: 3
minReadySeconds: 3
service: {clusterIP: None}
storage: {size: 1.5Gi}
resources: {requests: {cpu: 200m, memory: 256Mi}}
recovery: {resources: {requests: {cpu: 200m, memory: 256Mi}}}
cluster:
  secretName: shop.credentials
  config: {backup: {to: "{{ bucket "backup" }}"}}
secrets: [shop.credentials]
env:
{{- range $name, $value := .Env }}
  - {name: {{ $name }}, value: "{{ $value }}"}
{{- end }}
streams:
  orders:
    source:
      kafka:
        brokers: ["{{ .Broker }}"]
        topics: [orders]
        group: twgd
        sasl: {mechanism: PLAIN, username: {{ .User }}, password: {{ .Password }}}
    raw: &raw {to: "{{ bucket "raw" }}"}
    decode: &decode {value: {format: json, columns: {id: bigint, email: text, qty: bigint}}}
    tables: [{name: clean, sql: "select id, email from orders"}]
    recovery: {window: 1000}
    sinks:
      - {name: db, from: clean, deadline: 5s, postgres: {dsn: &dsn "${file:/etc/twgd/secrets/shop.credentials/dsn}", table: orders}}
  changes:
    source: {postgres: {dsn: *dsn, slot: twgd, publication: twgd, tables: [public.customers]}}
    raw: *raw
    sinks: [{name: db, postgres: {dsn: *dsn, table: changes, rows: typed}}]
  hooks:
    source: {http: {listen: "0.0.0.0:8080"}}
    raw: *raw
    decode: *decode
    tables: [{name: clean, sql: "select id, email, qty from hooks"}]
    sinks: [{name: db, from: clean, postgres: {dsn: *dsn, table: hooks, rows: typed}}]
  uploads:
    source: {files: {from: "{{ bucket "in" }}", poll: 2s}}
    raw: *raw
    decode: *decode
    sinks: [{name: db, postgres: {dsn: *dsn, table: uploads, rows: typed}}]
