node: {id: !!binary bjE=, shutdown_grace: !!str 10s, mode: !mode both}
streams:
  - name: !!str 42
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: file:///raw, flush: {records: !!int "0777"}}
