{{/* The arguments that scribes and workers share, as JSON. */}}
{{- define "scriptorium.args" -}}
{{- $peers := list -}}
{{- range until (int .Values.scribes.count) -}}
{{- $peers = append $peers (printf "%s-scribe-%d.%s-scribe.%s.svc:7101" $.Release.Name . $.Release.Name $.Release.Namespace) -}}
{{- end -}}
{{- $zone := .Values.zones.label | ternary (list "--zone" "$(ZONE)") (list) -}}
{{- $previous := .Values.hasPreviousToken | ternary (list "--previous-secret-file" "/run/secrets/scriptorium/previous-token") (list) -}}
{{- concat (list "--peers" (join "," $peers) "--secret-file" "/run/secrets/scriptorium/token" "--admin" "0.0.0.0:7190") $zone $previous | toJson -}}
{{- end -}}

{{/* Takes a list of the release's name and the component. */}}
{{- define "scriptorium.labels" -}}
app.kubernetes.io/name: scriptorium
app.kubernetes.io/instance: {{ index . 0 }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{/* Ends with the list of volumes, so that more can follow. */}}
{{- define "scriptorium.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
volumes:
  - name: secret
    secret: { secretName: {{ .Values.secretName | default (printf "%s-token" .Release.Name) | quote }}, defaultMode: 288 }
  - name: temporary
    emptyDir: {}
{{- end -}}

{{- define "scriptorium.container" -}}
image: {{ required "set `image` to the one that you have built from packaging/docker/Dockerfile" .Values.image | quote }}
{{- if .Values.zones.label }}
{{- if semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "zones.label needs Kubernetes 1.35, which tells a pod its zone; zones.spread works without" }}
{{- end }}
env:
  - name: ZONE
    valueFrom:
      fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
readinessProbe:
  httpGet: { path: /readyz, port: admin, scheme: HTTPS }
  periodSeconds: 2
  timeoutSeconds: 2
# The port is closed while a scribe recovers its log, which may take minutes on a slow volume.
livenessProbe:
  httpGet: { path: /livez, port: admin, scheme: HTTPS }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 30
{{- end -}}
