node: {id: n1}
streams:
  - name: a
    source: {kafka: {brokers: [k:1], topics: [a], group: g}}
    raw: {to: "mem://a"}
    sinks:
      - {name: s1, parquet: {to: file:///lake}}
      - {name: s2, parquet: {to: "file:///lake/"}}
      - {name: s2, postgres: {dsn: "postgres://me:hunter2@DB/x", table: t}}
      - {name: s4, postgres: {dsn: "host=db dbname=x password=hunter2", table: public.t}}
  - name: b
    source: {kafka: {brokers: [k:1], topics: [b], group: g}}
    raw: {to: data/raw}
    sinks:
      - {name: s1, parquet: {to: file:///lake}}
      - {name: s2, parquet: {to: "s3://key:hunter2@bucket/x"}}
      - {name: s3, parquet: {to: "s3://bucket/x?acl=public"}}
    quarantine: {to: file:///lake}
  - name: c
    source: {kafka: {brokers: [k:1], topics: [c], group: g}}
    raw: {to: file:///raw}
    quarantine: {to: file:///raw}
