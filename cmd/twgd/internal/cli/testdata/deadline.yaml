node: {id: n1}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: file:///raw}
    sinks:
      - {name: short, deadline: 2m, parquet: {to: file:///lake}}
      - {name: enough, deadline: 2m1s, parquet: {to: file:///lake2}}
      - {name: rolls, parquet: {to: file:///lake3, roll: {age: 2d}}}
