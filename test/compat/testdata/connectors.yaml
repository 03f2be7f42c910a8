# The deployment whose data connectors.zip holds. Every release from 0.2.0 on must accept this file.
node: {id: node-0, data_dir: "${STATE}/node", http: "${HTTP}", shutdown_grace: 2m}
streams:
  # Each source other than Kafka fills a table and a lake that have the stream's name.
  - name: files
    source: {files: {from: "file://${STATE}/inbox", topic: files, shards: 2, poll: 200ms, settle: 200ms, rate_limit: "${RATE:-0}"}}
    raw: &raw {to: "file://${STATE}/raw"}
    sinks: &sinks
      - {name: db, postgres: {dsn: "${DSN}", table: "{topic}", rows: typed}}
      - {name: lake, parquet: {to: "file://${STATE}/lake", roll: {age: 1s}, rows: typed}}
      #added - {name: added, parquet: {to: "file://${STATE}/added", roll: {age: 1s}, rows: typed}}
  - name: iceberg
    source: {iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.source, topic: iceberg, shards: 2, poll: 200ms, rate_limit: "${RATE:-0}"}}
    raw: *raw
    sinks: *sinks
  - name: delta_sharing
    source: {delta_sharing: {profile: "${PROFILE}", table: share.sales.orders, topic: delta_sharing, shards: 2, poll: 200ms, rate_limit: "${RATE:-0}"}}
    raw: *raw
    sinks: *sinks
  - name: rest_link
    source: {rest: {url: "http://${WEB}/link", records: data, pages: link, poll: 200ms}}
    raw: *raw
    sinks: *sinks
  - name: rest_cursor
    source: {rest: {url: "http://${WEB}/cursor", records: data, pages: cursor, next: next, poll: 200ms}}
    raw: *raw
    sinks: *sinks
  - name: rest_offset
    source: {rest: {url: "http://${WEB}/offset", records: data, pages: offset, poll: 200ms}}
    raw: *raw
    sinks: *sinks
  - name: rest_watermark
    source: {rest: {url: "http://${WEB}/watermark", records: data, pages: link, id: id, watermark: {field: at, param: since}, poll: 200ms}}
    raw: *raw
    sinks: *sinks
  - name: websocket
    source: {websocket: {url: "ws://${WEB}/feed", resume: {field: id, param: from, consecutive: true}}}
    raw: *raw
    sinks: *sinks
  - name: http
    source: {http: {listen: "${POSTS}"}}
    raw: *raw
    sinks: *sinks
  - name: flight_upload
    source: {flight: {listen: "${UPLOADS}"}}
    raw: *raw
    sinks: *sinks
  - name: flight_download
    source: {flight: {from: "grpc://${FLIGHTS}", path: orders}}
    raw: *raw
    sinks: *sinks
  - name: rabbitmq
    source: {rabbitmq: {url: "amqp://${RABBITMQ}", queue: rabbitmq}}
    raw: *raw
    sinks: *sinks
  - name: amqp
    source: {amqp: {url: "amqp://${ARTEMIS}", address: amqp}}
    raw: *raw
    sinks: *sinks

  # The Kafka streams have no consumer group, so their only position is the stored one.
  - name: derived
    source: &orders {kafka: {brokers: ["${BROKER}"], partitions: {orders: [0]}}}
    raw: *raw
    decode: &decode {value: {format: json, columns: {id: bigint, name: text, parts: json}}}
    tables:
      - name: late
        sql: select id, name || ' ${PLAN}' as name from derived where id - 9007199254740993 >= 25
      - name: parts
        sql: select id, name || ' ${PLAN} ' || (p->>'side') as name from derived, unnest(json_elements(parts)) as p
    sinks:
      - {name: lake, from: late, parquet: {to: "file://${STATE}/lake", roll: {age: 1s}}}
      - {name: db, from: parts, postgres: {dsn: "${DSN}", table: derived}}
      - {name: iceberg, from: parts, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.derived, roll: {age: 1s}}}
  - name: plain
    source: *orders
    raw: *raw
    decode: *decode
    sinks:
      - {name: iceberg, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.plain, roll: {age: 1s}}}
  - name: latest
    source: {kafka: {brokers: ["${BROKER}"], partitions: {changes: [0]}}}
    raw: *raw
    decode: *decode
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: latest, rows: typed, keep: latest}}
  - name: without_raw_lake
    source: *orders
    state: &state {to: "file://${STATE}/state"}
    decode: *decode
    sinks:
      - {name: lake, parquet: {to: "file://${STATE}/lake", roll: {age: 1s}, rows: typed}}
  - name: without_raw_db
    source: *orders
    state: *state
    decode: *decode
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: without_raw_db, rows: typed}}
  - name: without_raw_iceberg
    source: *orders
    state: *state
    decode: *decode
    sinks:
      - {name: iceberg, iceberg: {catalog: {uri: "${CATALOG}"}, table: sales.without_raw_iceberg, roll: {age: 1s}}}
