streams:
  - {name: a, raw: {to: "file:///var/lib/twgd/raw"}, source: {rabbitmq: {url: "amqp://localhost", queue: orders}}}
  - {name: b, raw: {to: "file:///var/lib/twgd/raw"}, source: {rabbitmq: {url: "amqp://u:secret@localhost:5672/%2F", queue: orders}}}
  - {name: c, raw: {to: "file:///var/lib/twgd/raw"}, source: {rabbitmq: {url: "amqp://u:12/secret@localhost", queue: other, window: 10}}}
  - {name: d, raw: {to: "file:///var/lib/twgd/raw"}, source: {amqp: {url: "amqp://localhost/orders", key: a, key_header: b, tls: {ca_file: ca.pem}}}}
