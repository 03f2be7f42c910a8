{{- if not (or .Values.streams .Values.cluster.size) }}
{{- fail "streams is empty, so the node has nothing to do: see the chart's values.yaml and examples/" }}
{{- end }}
{{- include "twgd.checkRaw" . }}
{{- include "twgd.checkSecrets" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "twgd.name" . }}
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
data:
  node.yaml: |
    {{- include "twgd.node" (dict "root" . "pods" (min .Values.replicas 16)) | nindent 4 }}
  {{- if gt (int .Values.version) 1 }}
  version.yaml: |
    version: {{ int .Values.version }}
  {{- end }}
  {{- with .Values.registries }}
  registries.yaml: |
    registries:
      {{- toYaml . | nindent 6 }}
  {{- end }}
  {{- range $name, $stream := .Values.streams }}
  stream-{{ $name }}.yaml: |
    streams:
      - name: {{ $name }}
        {{- include "twgd.stream" (dict "root" $ "name" $name "stream" $stream) | nindent 8 }}
  {{- end }}
