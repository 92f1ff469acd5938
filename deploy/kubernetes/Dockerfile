# The service of worker.yaml:
#   CGO_ENABLED=0 go -C examples/worker build -o ../../deploy/kubernetes/worker .
#   docker build -t worker deploy/kubernetes
FROM scratch
COPY worker /worker
USER 65534:65534
ENTRYPOINT ["/worker"]
