# The image of Muster: hub, agents, and the sidecar of fenced Pods.
#
#   docker build -t registry.example/muster:0.3.0 .
#
# A hub that runs burst pools needs the larger image, with Terraform, a shell and the clouds' CLIs:
#
#   docker build --target pools -t registry.example/muster:0.3.0-pools .
FROM rust:1.100-trixie AS build
WORKDIR /muster
COPY . .
# For `muster --version`: --build-arg MUSTER_COMMIT=$(git rev-parse --short=8 HEAD)
ARG MUSTER_COMMIT
RUN cargo build --profile dist --locked -p muster

FROM debian:trixie-slim AS pools
RUN apt-get update \
    && apt-get install -y --no-install-recommends awscli ca-certificates curl \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 65532 --no-create-home --home-dir /tmp nonroot
# A hub without pools on Google Cloud can leave gcloud out: --build-arg WITH_GCLOUD=false
ARG WITH_GCLOUD=true
RUN case "$WITH_GCLOUD" in true) ;; false) exit 0 ;; *) echo "WITH_GCLOUD must be true or false" >&2; exit 1 ;; esac \
    && curl -fsSL -o /usr/share/keyrings/google-cloud.asc https://packages.cloud.google.com/apt/doc/apt-key.gpg \
    && echo 'deb [signed-by=/usr/share/keyrings/google-cloud.asc] https://packages.cloud.google.com/apt cloud-sdk main' \
        >/etc/apt/sources.list.d/google-cloud.list \
    && apt-get update \
    && apt-get install -y --no-install-recommends google-cloud-cli \
    && rm -rf /var/lib/apt/lists/*
COPY --from=hashicorp/terraform:1.11.4 /bin/terraform /usr/local/bin/terraform
COPY --from=build /muster/target/dist/muster /usr/local/bin/muster
USER 65532
ENTRYPOINT ["muster"]

FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /muster/target/dist/muster /usr/local/bin/muster
ENTRYPOINT ["muster"]
