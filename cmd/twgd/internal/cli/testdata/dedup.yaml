node: {id: n1}
cluster: {size: 0}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: a}}
    raw: {to: "file:///raw"}
    dedup: {mode: drop, window: 500ms, max_entries: 10}
  - name: b
    source: {kafka: {brokers: [k:1], topics: [b], group: b}}
    raw: {to: "file:///raw"}
    contract: {unique: yes}
    dedup: {mode: remove, on: fields}
  - name: c
    source: {kafka: {brokers: [k:1], topics: [c], group: c}}
    raw: {to: "file:///raw"}
    dedup: {mode: measure, fields: [id], window: 3s, timeout: 1600ms}
  - name: d
    source: {kafka: {brokers: [k:1], topics: [d], group: d}}
    raw: {to: "file:///raw"}
    contract: {unique: true}
    dedup: {mode: drop, on: fields, timeout: 3s, fields: [id, $.id, "items[0]", meta, id, meta.attempt, "a..b"], windw: 1m}
