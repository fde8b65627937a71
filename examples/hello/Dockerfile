# Builds the image hello:1 with Docker. `make hello-image` builds an equivalent image without Docker.
FROM golang:1 AS build
WORKDIR /src
COPY *.go ./
RUN go mod init hello && CGO_ENABLED=0 go build -ldflags '-s -w' -o /hello .

FROM scratch
COPY --from=build /hello /bin/hello
ENTRYPOINT ["/bin/hello"]
