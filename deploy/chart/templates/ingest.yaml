{{- /* The ports on which sources accept connections from other pods. */}}
{{- $ports := dict }}
{{- range $stream := .Values.streams }}
{{- range $source := get (default dict $stream) "source" | default dict }}
{{- if kindIs "map" $source }}
{{- $listen := get $source "listen" | toString }}
{{- if and (regexMatch `:[1-9][0-9]*$` $listen) (not (regexMatch `^(127\.|localhost:|\[::1\])` $listen)) }}
{{- $_ := set $ports (regexFind `[0-9]+$` $listen) true }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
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
