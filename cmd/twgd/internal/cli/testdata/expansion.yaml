node: {id: "${NODE}", shutdown_grace: "${GRACE:-1s}", http: "${NOPE}"}
streams:
  - name: "${NAME"
    source:
      kafka:
        brokers: ["${file:/secret}"]
        topics: ["${file:/secret}"]
        topics_regex: "${file:/regex}"
        group: "${file:relative}"
        start: "${file:/missing}"
        session_timeout: "${file:/secret}"
        isolation: "${file:/near}"
        sasl: {mechanism: PLAIN, username: "${bad name}"}
    raw: {to: "${file:/url}", flush: {records: "${MANY}", age: "${NODE}"}}
    sinks:
      - {name: db, postgres: {dsn: "${file:/secret}", table: t, create: "${TRUE}"}}
