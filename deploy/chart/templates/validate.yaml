{{- /* With --reuse-values from an earlier chart, the value is absent. */}}
{{- if and (ne (get .Values "validate" | toString) "false") (not (include "twgd.oldImage" .)) }}
{{- $name := printf "%s-validate" (include "twgd.name" .) }}
{{- /* The pod of a node, with its variables and Secrets, but with the new files and without its data. */}}
{{- $args := list "validate" "-c" "/etc/twgd/conf.d" "--previous" "/etc/twgd/previous" "--allow-unchecked" }}
{{- $pod := include "twgd.jobPod" (dict "root" . "component" "validate" "args" $args) | fromYaml }}
{{- $container := first $pod.spec.containers }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "previous" "mountPath" "/etc/twgd/previous" "readOnly" true)) }}
{{- $volumes := list (dict "name" "data" "emptyDir" dict) (dict "name" "previous" "configMap" (dict "name" (include "twgd.name" .) "optional" true)) }}
{{- range $pod.spec.volumes }}
{{- if eq .name "config" }}{{ $_ = set .configMap "name" $name }}{{ end }}
{{- $volumes = append $volumes . }}
{{- end }}
{{- $_ = set $pod.spec "volumes" $volumes -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{ include "twgd.files" . }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # a missing Secret or image fails within Helm's default timeout
  ttlSecondsAfterFinished: 86400
  template:
    {{- toYaml $pod | nindent 4 }}
{{- end }}
