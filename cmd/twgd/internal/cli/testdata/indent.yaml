node:
  id: n1
streams:
  - name: a
   raw: x
