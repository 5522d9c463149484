# Builds the static archive on any machine with Docker:
#   docker build -f deploy/static/Dockerfile --output build/archives .
# For the other architecture, add --platform linux/arm64 or linux/amd64. That cross-compiles.

FROM --platform=$BUILDPLATFORM debian:trixie-slim AS build
ARG TARGETARCH
ARG SOURCE_DATE_EPOCH
COPY . /kvd
WORKDIR /kvd
RUN deploy/deps --arch $TARGETARCH build static
RUN make static ARCH=$TARGETARCH

FROM scratch
COPY --from=build /kvd/build/archives /
