apiVersion: v1
kind: Secret
metadata: {name: shop.credentials}
stringData:
  secret: 0123456789abcdef0123456789abcdef
  dsn: {{ .Values.dsn | quote }}
