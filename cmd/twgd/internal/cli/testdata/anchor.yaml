node: *nobody
