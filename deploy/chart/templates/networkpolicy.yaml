{{- $policy := get .Values "networkPolicy" | default dict }}
{{- if get $policy "enabled" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "twgd.name" . }}
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "twgd.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "twgd.selector" . | nindent 14 }}
    {{- with include "twgd.sourcePorts" . | fromJson }}
    - ports:
        {{- range $port, $_ := . }}
        - {port: {{ $port }}}
        {{- end }}
    {{- end }}
    {{- with get $policy "ingress" }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
