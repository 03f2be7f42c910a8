{{- define "twgd.name" -}}
{{- if contains "twgd" .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}{{ else }}{{ printf "%s-twgd" .Release.Name | trunc 50 | trimSuffix "-" }}{{ end -}}
{{- end }}

{{- define "twgd.selector" -}}
app.kubernetes.io/name: twgd
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "twgd.labels" -}}
{{ include "twgd.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/*
Sections node and cluster of the configuration. A node reads them at its start only. Takes root and
pods, the number of pods that cluster.join names.

A cached answer for the service's name may lack pods, so each pod is also listed by its own name.
The service's name finds the pods beyond the list.
*/}}
{{- define "twgd.node" -}}
{{- $pods := .pods }}
{{- with .root }}
{{- $node := dict "data_dir" "/var/lib/twgd" "http" "0.0.0.0:7480" "mode" "${TWGD_MODE:-both}" -}}
node:
  {{- merge (deepCopy .Values.node) $node | toYaml | nindent 2 }}
{{- if .Values.cluster.size }}
{{- $name := include "twgd.name" . }}
{{- $join := list }}
{{- range until (int $pods) }}{{ $join = append $join (printf "%s-%d.%s:7481" $name . $name) }}{{ end }}
{{- $cluster := dict "name" (default .Release.Name .Values.cluster.name) "size" (int .Values.cluster.size) "join" (append $join (printf "%s:7481" $name)) "secret" "${file:/etc/twgd/secrets/cluster/secret}" }}
cluster:
  {{- merge (deepCopy .Values.cluster.config) $cluster | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The configuration files, as the data of a ConfigMap. */}}
{{- define "twgd.files" -}}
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
{{- end }}

{{/* The volume name for a Secret. Unlike a Secret's name, it has no dots and at most 63 characters. */}}
{{- define "twgd.secretVolume" -}}
{{- $name := printf "secret-%s" . }}
{{- if or (contains "." $name) (gt (len $name) 63) }}
{{- printf "%s-%s" ($name | replace "." "-" | trunc 54) (sha256sum . | trunc 8) }}
{{- else }}
{{- $name }}
{{- end }}
{{- end }}

{{/* Seconds until SIGKILL. They cover node.shutdown_grace, which includes the final backup. */}}
{{- define "twgd.gracePeriod" -}}
{{- $start := toDate "2006-01-02" "2000-01-01" }}
{{- $end := dateModify (get .Values.node "shutdown_grace" | default "25s" | toString) $start }}
{{- max .Values.terminationGracePeriodSeconds (add (sub (unixEpoch $end) (unixEpoch $start)) 10) }}
{{- end }}

{{/* Not empty if image.tag pins a release up to 0.3, which refuses newer keys and flags. */}}
{{- define "twgd.oldImage" -}}
{{- regexFind `^v?0\.[123]\.` .Values.image.tag }}
{{- end }}

{{/* The ports on which sources accept connections from other pods, as the keys of a JSON object. */}}
{{- define "twgd.sourcePorts" -}}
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
{{- toJson $ports }}
{{- end }}

{{- define "twgd.scheme" -}}
{{- if get .Values.node "http_tls" }}, scheme: HTTPS{{ end -}}
{{- end }}

{{/* The pod template of the StatefulSet and of the Deployment. Takes root, component and resources. */}}
{{- define "twgd.pod" -}}
{{- $root := .root }}
{{- $component := .component }}
{{- $resources := .resources }}
{{- with $root.Values }}
metadata:
  labels:
    # No version labels, so a chart upgrade alone does not restart the pods.
    {{- include "twgd.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
    {{- with .podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    # Options that are read only at startup; a change triggers a rolling restart. The pod names
    # in cluster.join are left out, so scaling does not.
    twgd/node-config: {{ include "twgd.node" (dict "root" $root "pods" 0) | sha256sum | trunc 16 | quote }}
    {{- with .podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  serviceAccountName: {{ .serviceAccount.name }}
  enableServiceLinks: false
  automountServiceAccountToken: {{ .serviceAccount.automountToken }}
  terminationGracePeriodSeconds: {{ include "twgd.gracePeriod" $root }}
  {{- with .priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  {{- with .image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  securityContext:
    {{- $pod := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
    {{- get . "podSecurityContext" | default $pod | toYaml | nindent 4 }}
  {{- with .affinity }}
  affinity: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with .nodeSelector }}
  nodeSelector: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with .tolerations }}
  tolerations: {{ toYaml . | nindent 4 }}
  {{- end }}
  topologySpreadConstraints:
    {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
    - maxSkew: 1
      topologyKey: {{ . }}
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "twgd.selector" $root | nindent 10 }}
          app.kubernetes.io/component: {{ $component }}
    {{- end }}
  {{- with get . "initContainers" }}
  initContainers: {{ toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: twgd
      image: "{{ .image.repository }}:{{ default $root.Chart.AppVersion .image.tag }}"
      imagePullPolicy: {{ .image.pullPolicy }}
      args: [run, -c, /etc/twgd/conf.d]
      env:
        {{- if eq $component "recovery" }}
        - {name: TWGD_MODE, value: recovery}
        {{- end }}
        # Not the keys node.reload and cluster.resume_with, which pods of earlier releases would refuse during an upgrade.
        - {name: TWGD_RELOAD, value: auto}
        - {name: TWGD_RESUME_WITH, value: lowest}
        {{- with .env }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .envFrom }}
      envFrom: {{ toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - {name: http, containerPort: 7480}
        - {name: cluster, containerPort: 7481}
        - {name: gossip, containerPort: 7482}
        - {name: gossip-udp, containerPort: 7482, protocol: UDP}
      startupProbe:
        httpGet: {path: /live, port: http{{ include "twgd.scheme" $root }}}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 150
      # Fails only if a stream hangs, never because another system is unreachable.
      livenessProbe:
        httpGet: {path: /live, port: http{{ include "twgd.scheme" $root }}}
        periodSeconds: 10
        timeoutSeconds: 10
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: {{ .readinessPath | replace "/live" "/live?listeners" | quote }}, port: http{{ include "twgd.scheme" $root }}}
        periodSeconds: 5
        timeoutSeconds: 5
      {{- if .preStop }}
      lifecycle:
        preStop:
          exec: {command: [twgd, stop, -c, /etc/twgd/conf.d]}
      {{- end }}
      resources: {{ toYaml $resources | nindent 8 }}
      securityContext:
        {{- $container := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
        {{- get . "securityContext" | default $container | toYaml | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/twgd}
        - {name: tmp, mountPath: /tmp}
        - {name: config, mountPath: /etc/twgd/conf.d, readOnly: true}
        {{- if .cluster.size }}
        - {name: cluster-secret, mountPath: /etc/twgd/secrets/cluster, readOnly: true}
        {{- end }}
        {{- range uniq .secrets }}
        - {name: {{ include "twgd.secretVolume" . }}, mountPath: "/etc/twgd/secrets/{{ . }}", readOnly: true}
        {{- end }}
        {{- with get . "extraVolumeMounts" }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    {{- with get . "extraVolumes" }}{{ toYaml . | nindent 4 }}{{ end }}
    - name: config
      configMap: {name: {{ include "twgd.name" $root }}}
    - name: tmp
      emptyDir: {}
    {{- if .cluster.size }}
    - name: cluster-secret
      secret: {secretName: {{ required "cluster.secretName is missing: kubectl create secret generic twgd-cluster --from-literal=secret=$(head -c 32 /dev/urandom | base64), then --set cluster.secretName=twgd-cluster" .cluster.secretName }}}
    {{- end }}
    {{- range uniq .secrets }}
    - name: {{ include "twgd.secretVolume" . }}
      secret: {secretName: {{ quote . }}}
    {{- end }}
    {{- if eq $component "recovery" }}
    - name: data
      emptyDir: {}
    {{- end }}
{{- end }}
{{- end }}

{{/* A node's pod template, changed to run one command. Takes root, component and args. The caller adds the volume "data". */}}
{{- define "twgd.jobPod" -}}
{{- $pod := include "twgd.pod" (dict "root" .root "component" .component "resources" .root.Values.resources) | fromYaml }}
{{- $container := omit (first $pod.spec.containers) "ports" "livenessProbe" "readinessProbe" "startupProbe" "lifecycle" }}
{{- $_ := set $pod.spec "containers" (list (set $container "args" .args)) }}
{{- $_ = set $pod.spec "restartPolicy" "Never" }}
{{- /* An anti-affinity could leave no host for one more pod, and the proxy of a mesh would keep it from completing. */}}
{{- $_ = unset $pod.spec "topologySpreadConstraints" }}
{{- with get $pod.spec "affinity" }}{{ $_ = unset . "podAntiAffinity" }}{{ end }}
{{- $_ = set $pod.metadata.labels "app.kubernetes.io/name" (print "twgd-" .component) }}
{{- $_ = set $pod.metadata.labels "sidecar.istio.io/inject" "false" }}
{{- $_ = set $pod.metadata.annotations "linkerd.io/inject" "disabled" }}
{{- toYaml $pod }}
{{- end }}
