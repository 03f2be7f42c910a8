{{- $ports := include "twgd.sourcePorts" . | fromJson }}
{{- $service := get .Values "service" | default dict }}
{{- if $ports -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "twgd.name" . }}-ingest
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
  {{- with get $service "annotations" }}
  annotations: {{ toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ get $service "type" | default "ClusterIP" }}
  {{- with get $service "clusterIP" }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector:
    {{- include "twgd.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    {{- range $port, $_ := $ports }}
    - {name: source-{{ $port }}, port: {{ $port }}}
    {{- end }}
{{- end }}
