{{/* A stream's options, with sharedQuarantine applied. Takes root, name and stream. */}}
{{- define "twgd.stream" -}}
{{- $stream := default dict .stream | deepCopy }}
{{- $quarantine := get $stream "quarantine" | default dict }}
{{- if and (get .root.Values "sharedQuarantine") (not (get $quarantine "to")) }}
{{- $store := get $stream "raw" | default (get $stream "state") | default dict }}
{{- $to := get $store "to" | toString }}
{{- if hasPrefix "${" $to }}
{{- fail (printf "sharedQuarantine cannot derive a location from %s: set streams.%s.quarantine.to" $to .name) }}
{{- end }}
{{- $_ := set $quarantine "to" (regexReplaceAll `^([^?]*?)/*(\?.*)?$` $to "${1}/_quarantine${2}") }}
{{- $_ = set $stream "quarantine" $quarantine }}
{{- end }}
{{- toYaml $stream }}
{{- end }}
