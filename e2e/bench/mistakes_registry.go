package main

import (
	"context"
	"debug/elf"
	"encoding/binary"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
)

// startRegistry starts an empty registry on the node's loopback interface, where it needs no certificate.
func startRegistry(n *testbed.Node) (*httptest.Server, error) {
	var server *httptest.Server
	err := testbed.InNetNS(n.NetNS(), func() error {
		server = httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
		return nil
	})
	return server, err
}

// pushImages pushes the example program with the tag "1", and three images for another architecture: "foreign" says so
// in its configuration, "foreign-index" in an index, and "foreign-binary" only in the header of its program.
func (m *mistakesBench) pushImages(ctx context.Context) error {
	good, err := image.Build(m.hello, image.Config{})
	if err != nil {
		return err
	}
	mislabeled, err := m.buildForeignBinary()
	if err != nil {
		return err
	}

	config, err := mislabeled.ConfigFile()
	if err != nil {
		return err
	}
	config = config.DeepCopy()
	config.Architecture = "s390x"
	foreign, err := mutate.ConfigFile(mislabeled, config)
	if err != nil {
		return err
	}
	index := mutate.AppendManifests(empty.Index,
		mutate.IndexAddendum{Add: foreign, Descriptor: v1.Descriptor{Platform: config.Platform()}})

	repository, err := name.NewRepository(m.repository)
	if err != nil {
		return err
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return testbed.DialIn(ctx, m.node.NetNS(), &net.Dialer{}, network, addr)
	}}
	push := func(tag string, t remote.Taggable) error {
		return remote.Push(repository.Tag(tag), t, remote.WithContext(ctx), remote.WithTransport(transport))
	}
	return errors.Join(push("1", good), push("foreign", foreign), push("foreign-index", index),
		push("foreign-binary", mislabeled))
}

// buildForeignBinary returns an image whose program is for a machine that no emulator on the host handles.
func (m *mistakesBench) buildForeignBinary() (v1.Image, error) {
	const machineOffset = 18 // of e_machine in an ELF header

	program, err := os.ReadFile(m.hello)
	if err != nil {
		return nil, err
	}
	binary.NativeEndian.PutUint16(program[machineOffset:], uint16(elf.EM_VAX))

	path := filepath.Join(m.dir, "foreign")
	if err := os.WriteFile(path, program, 0o600); err != nil {
		return nil, err
	}
	return image.Build(path, image.Config{})
}
