# One object of every namespaced built-in kind that users create, and custom resources.
apiVersion: v1
kind: ServiceAccount
metadata: {name: vault}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default}
imagePullSecrets: [{name: login}]
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: swordfish}
---
apiVersion: v1
kind: Secret
metadata: {name: vault-token-admin, annotations: {kubernetes.io/service-account.name: vault}}
type: kubernetes.io/service-account-token
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {keep: "1", drop: "1"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader}
rules: [{apiGroups: [""], resources: [configmaps], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: readers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
subjects: [{kind: ServiceAccount, namespace: shop, name: vault}]
---
apiVersion: v1
kind: LimitRange
metadata: {name: limits}
spec: {limits: [{type: Container, defaultRequest: {cpu: 10m}}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec: {hard: {services.loadbalancers: "5"}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: local-only}
spec:
  podSelector: {}
  ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: NodePort, clusterIP: 198.51.100.10, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Service
metadata: {name: bank}
spec: {ports: [{port: 443}]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: bank}
subsets: [{addresses: [{ip: 192.0.2.7}], ports: [{port: 443}]}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: bank-spare, labels: {kubernetes.io/service-name: bank}}
addressType: IPv4
endpoints: [{addresses: [192.0.2.8]}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: uploads}
spec: {accessModes: [ReadWriteOnce], storageClassName: fast, resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      priorityClassName: gold
      containers: [{name: app, image: "registry.example/web:1", envFrom: [{secretRef: {name: login}}]}]
      volumes: [{name: uploads, persistentVolumeClaim: {claimName: uploads}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  serviceName: db
  selector: {matchLabels: {app: db}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: app, image: "registry.example/db:1"}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], storageClassName: fast, resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: logs}
spec:
  selector: {matchLabels: {app: logs}}
  template: {metadata: {labels: {app: logs}}, spec: {containers: [{name: app, image: registry.example/logs}]}}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template: {metadata: {labels: {app: cache}}, spec: {containers: [{name: app, image: registry.example/cache}]}}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: legacy}
spec:
  template: {metadata: {labels: {app: legacy}}, spec: {containers: [{name: app, image: registry.example/legacy}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  template: {spec: {restartPolicy: Never, containers: [{name: app, image: registry.example/migrate}]}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 0 29 2 *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: app, image: registry.example/report}]}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: agent}
spec:
  serviceAccountName: vault
  containers: [{name: app, image: registry.example/agent, volumeMounts: [{name: vault-token-cache, mountPath: /cache}]}]
  volumes: [{name: vault-token-cache, emptyDir: {}}]
---
apiVersion: v1
kind: PodTemplate
metadata: {name: debug}
template: {spec: {containers: [{name: app, image: registry.example/debug}]}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: cache}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: ReplicaSet, name: cache}, maxReplicas: 3}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: db}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: scanner}
spec: {devices: {requests: [{name: one, exactly: {deviceClassName: scanners.example}}]}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: scanner}
spec: {spec: {devices: {requests: [{name: one, exactly: {deviceClassName: scanners.example}}]}}}
---
apiVersion: shop.example/v1
kind: Coupon
metadata: {name: spring}
spec: {position: {"x": 0, "y": 8}, confirm: "y"}
status: {externalId: coupon-123}
