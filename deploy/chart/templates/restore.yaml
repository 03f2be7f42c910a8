{{- $restore := get .Values "restore" | default dict }}
{{- $node := get $restore "node" }}
{{- if $node }}
{{- $name := include "twgd.name" . }}
{{- if or .Values.replicas (.Values.keda).enabled }}
{{- fail "restore.node needs stopped nodes: set replicas to 0 and disable keda. If the restore is done, set restore.node to \"\"" }}
{{- end }}
{{- if not (regexMatch (printf "^%s-[0-9]+$" $name) $node) }}
{{- fail (printf "restore.node must name a pod of this release, such as %s-0" $name) }}
{{- end }}
{{- $args := list "restore" "-c" "/etc/twgd/conf.d" }}
{{- if ne (get $restore "from") "backup" }}{{ $args = append $args "--from-disk" }}{{ end }}
{{- with get $restore "lost" }}{{ $args = concat $args (list "--lost" (join "," .)) }}{{ end }}
{{- /* A volume belongs to the node with that host name. */}}
{{- $pod := include "twgd.jobPod" (dict "root" . "component" "restore" "args" $args) | fromYaml }}
{{- $_ := set $pod.spec "hostname" $node }}
{{- $_ = set $pod.spec "volumes" (append $pod.spec.volumes (dict "name" "data" "persistentVolumeClaim" (dict "claimName" (print "data-" $node)))) -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # a Job that Helm has given up on must not run later
  ttlSecondsAfterFinished: 3600
  template:
    {{- toYaml $pod | nindent 4 }}
{{- end }}
