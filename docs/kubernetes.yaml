# A Dask cluster for Daadkvs; see cluster.md. Replace OUR-IMAGE. This file has never been applied.
# If you kill agents themselves, give the containers an init such as tini, to avoid zombies.
apiVersion: kubernetes.dask.org/v1
kind: DaskCluster
metadata:
  name: daadkvs
spec:
  worker:
    replicas: 3
    spec:
      containers:
        - name: worker
          image: OUR-IMAGE
          args: [dask, worker, "tls://daadkvs-scheduler:8786", --name, $(DASK_WORKER_NAME), --nthreads, "1",
                 --dashboard-address, "127.0.0.1:0",
                 --tls-ca-file, /tls/ca.pem, --tls-cert, /tls/me.pem, --tls-key, /tls/me.key]
          volumeMounts: [{name: tls, mountPath: /tls, readOnly: true}]
      volumes: [{name: tls, secret: {secretName: daadkvs-tls}}]
  scheduler:
    spec:
      containers:
        - name: scheduler
          image: OUR-IMAGE
          args: [dask, scheduler, --protocol, tls, --port, "8786",
                 --tls-ca-file, /tls/ca.pem, --tls-cert, /tls/me.pem, --tls-key, /tls/me.key]
          env: [{name: OPENSSL_CONF, value: /tls/scheduler.cnf}]
          ports: [{name: tcp-comm, containerPort: 8786}, {name: http-dashboard, containerPort: 8787}]
          volumeMounts: [{name: tls, mountPath: /tls, readOnly: true}]
      volumes: [{name: tls, secret: {secretName: daadkvs-tls}}]
    service:
      type: ClusterIP
      selector: {dask.org/cluster-name: daadkvs, dask.org/component: scheduler}
      ports:
        - {name: tcp-comm, port: 8786, targetPort: tcp-comm}
        - {name: http-dashboard, port: 8787, targetPort: http-dashboard}
