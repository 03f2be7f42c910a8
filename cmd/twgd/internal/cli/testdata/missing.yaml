node: {id: n1}
streams:
  - source: {}
  - name: a
  - name: b
    source: {kafka: {}}
    raw:
    sinks:
      - name: x
      - parquet: {}
      - name: two
        parquet: {to: file:///data/a}
        postgres: {dsn: "host=db", table: t}
