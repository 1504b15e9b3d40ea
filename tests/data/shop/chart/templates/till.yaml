apiVersion: v1
kind: ConfigMap
metadata:
  name: till
  namespace: {{ .Release.Namespace }}
data:
  color: {{ .Values.color }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: till, namespace: "{{ .Release.Namespace }}"}
spec:
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers: [{name: till, image: "registry.example/till:{{ .Values.color }}"}]
