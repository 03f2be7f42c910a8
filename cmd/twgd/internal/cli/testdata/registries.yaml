node: {id: n1}
registries:
  - {name: main, confluent: {urls: ["https://twgd:hunter2@registry:8081", "registry:8081"], token: "${file:/secret}", user: u}}
  - {name: main, confluent: {urls: ["https://registry:8081"], password: hunter2, tls: {cert_file: /c.pem}}}
  - {name: other, confluent: {}}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: a}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {registry: mian}}
  - name: b
    source: {kafka: {brokers: [k:1], topics: [b], group: b}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {registry: main, format: json}}
  - name: c
    source: {kafka: {brokers: [k:1], topics: [c], group: c}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: avro}}
  - name: d
    source: {kafka: {brokers: [k:1], topics: [d], group: d}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: json, schema: "file:///etc/d.avsc"}}
  - name: e
    source: {kafka: {brokers: [k:1], topics: [e], group: e}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: avro, schema: d.avsc}}
  - name: f
    source: {kafka: {brokers: [k:1], topics: [f], group: f}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: json, skip_schemas: ["17"]}}
  - name: g
    source: {kafka: {brokers: [k:1], topics: [g], group: g}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: json, columns: {id: bigint, at: datetime, __kafka_offset: bigint, _extra: json, sum: "decimal(4,5)", tax: "decimal(39, 2)"}}}
  - name: h
    source: {kafka: {brokers: [k:1], topics: [h], group: h}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: avro, schema: "file:///etc/h.avsc", columns: {id: bigint}}}
  - name: i
    source: {kafka: {brokers: [k:1], topics: [i], group: i}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {registry: other, skip_schemas: ["17", "seven"]}}
  - name: j
    source: {kafka: {brokers: [k:1], topics: [j], group: j}}
    raw: {to: "file:///var/lib/twgd/raw"}
    decode: {value: {format: avro, schema: "file:///etc/j.avsc", others: infer}}
