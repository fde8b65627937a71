package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func registryAddr(host net.IP) string { return net.JoinHostPort(host.String(), "5000") }

// registryConfig lets agents pull from the registry without TLS.
func registryConfig(host net.IP) string {
	return fmt.Sprintf("drivers {\ncontainerd {\nplain_http = [%q]\n}\n}\n", registryAddr(host))
}

// serveRegistry starts a registry that keeps its images in memory, and pushes the versions of the guestbook.
func serveRegistry(ctx context.Context, host net.IP, guestbook string) (stop func(), err error) {
	l, err := net.Listen("tcp", registryAddr(host))
	if err != nil {
		return nil, err
	}

	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	srv := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(l) }() // ends with stop
	stop = func() { _ = srv.Close() }

	for _, version := range []string{"1.0", "1.1", "2"} {
		if err := push(ctx, host, guestbook, version); err != nil {
			stop()
			return nil, err
		}
	}
	return stop, nil
}

func push(ctx context.Context, host net.IP, guestbook, version string) error {
	img, err := buildImage(guestbook, version)
	if err != nil {
		return err
	}
	tag, err := name.NewTag(registryAddr(host)+"/guestbook:"+version, name.Insecure)
	if err != nil {
		return err
	}
	return remote.Write(tag, img, remote.WithContext(ctx), remote.WithTransport(&http.Transport{}))
}
