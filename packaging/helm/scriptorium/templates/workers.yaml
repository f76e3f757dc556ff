{{- $name := printf "%s-worker" .Release.Name }}
{{- $labels := include "scriptorium.labels" (list .Release.Name "worker") }}
{{- $machine := empty .Values.workers.machine | ternary (list) (list "--machine" .Values.workers.machine) }}
{{- $args := concat (list "worker") (include "scriptorium.args" . | fromJsonArray) $machine .Values.workers.extraArgs }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: links, port: 7120 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ .Values.workers.count }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "scriptorium.pod" . | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      containers:
        - name: worker
          args: {{ toJson $args }}
          {{- include "scriptorium.container" . | nindent 10 }}
          ports:
            - { name: links, containerPort: 7120 }
            - { name: admin, containerPort: 7190 }
          resources: {{ toJson .Values.workers.resources }}
          volumeMounts:
            - { name: secret, mountPath: /run/secrets/scriptorium, readOnly: true }
            - { name: temporary, mountPath: /tmp }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
