node: {id: n1}
streams:
  - &a
    name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: file:///raw}
    sinks: &s [&x {name: x, parquet: {to: file:///lake}}, *x]
  - <<: *a
    name: b
