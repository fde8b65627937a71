package csi

import (
	"maps"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
)

// The specification's size limits, in bytes. They are enforced for what users write.
const (
	maxString = 128
	maxMap    = 4 << 10
)

// Limits for what plugins return. They exceed the specification's, because widely used plugins do too.
const (
	maxReturnedString = 2 << 10
	maxReturnedMap    = 32 << 10
)

// Volume describes a volume to a plugin.
type Volume struct {
	ID         string // the plugin's ID of the volume
	FSType     string
	MountFlags []string
	Secrets    map[string]string
	Parameters map[string]string
	Context    map[string]string // as returned by CreateVolume
}

// Topology is a set of segments, such as a region and a zone.
type Topology = map[string]string

// sensitive returns the strings that must not appear in errors.
func (v *Volume) sensitive() []string {
	list := slices.Collect(maps.Values(v.Secrets))
	for _, flags := range v.MountFlags {
		for flag := range strings.SplitSeq(flags, ",") {
			if _, value, ok := strings.Cut(flag, "="); ok {
				list = append(list, value)
			}
		}
	}
	return list
}

// checkSize returns an error if the volume exceeds the specification's size limits.
func (v *Volume) checkSize(method string) error {
	for _, field := range []struct {
		name string
		size int
	}{
		{"secrets", mapSize(v.Secrets)},
		{"parameters", mapSize(v.Parameters)},
		{"mount_flags", len(strings.Join(v.MountFlags, ""))},
	} {
		if field.size > maxMap {
			return newError(method, codes.InvalidArgument, "%s have %d bytes; CSI allows %d", field.name, field.size,
				maxMap)
		}
	}
	return nil
}

func checkName(method, name string) error {
	if name == "" || len(name) > maxString {
		return newError(method, codes.InvalidArgument, "the name has %d bytes; CSI allows 1 to %d", len(name),
			maxString)
	}
	return nil
}

// checkID validates a required ID in a response.
func checkID(method, id string) error {
	if id == "" || len(id) > maxReturnedString {
		return newError(method, codes.Unknown, "the plugin returned an ID of %d bytes; expected 1 to %d", len(id),
			maxReturnedString)
	}
	return nil
}

// checkMaps limits the total size of the maps in a response.
func checkMaps(method string, returned ...map[string]string) error {
	size := 0
	for _, m := range returned {
		size += mapSize(m)
	}
	if size > maxReturnedMap {
		return newError(method, codes.Unknown, "the plugin returned %d bytes of context or topology; the limit is %d",
			size, maxReturnedMap)
	}
	return nil
}

func mapSize(m map[string]string) (n int) {
	for k, v := range m {
		n += len(k) + len(v)
	}
	return n
}

// capability returns the volume's capability for an access mode of a job file. caps are those of the called service.
func (v *Volume) capability(method, accessMode string, caps Capabilities) (*spec.VolumeCapability, error) {
	mode, ok := map[string]spec.VolumeCapability_AccessMode_Mode{
		"single-node-reader-only":   spec.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY,
		"single-node-writer":        spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER,
		"single-node-single-writer": spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER,
		"single-node-multi-writer":  spec.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER,
		"multi-node-reader-only":    spec.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY,
		"multi-node-single-writer":  spec.VolumeCapability_AccessMode_MULTI_NODE_SINGLE_WRITER,
		"multi-node-multi-writer":   spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER,
	}[accessMode]
	if !ok {
		return nil, newError(method, codes.InvalidArgument, "unknown access mode %q", accessMode)
	}
	countsWriters := mode == spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER ||
		mode == spec.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER
	if countsWriters && !caps.Has(CapSingleNodeMultiWriter) {
		mode = spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	}
	return &spec.VolumeCapability{
		AccessMode: &spec.VolumeCapability_AccessMode{Mode: mode},
		AccessType: &spec.VolumeCapability_Mount{
			Mount: &spec.VolumeCapability_MountVolume{FsType: v.FSType, MountFlags: v.MountFlags},
		},
	}, v.checkSize(method)
}

func (v *Volume) capabilities(method string, modes []string, caps Capabilities) ([]*spec.VolumeCapability, error) {
	if len(modes) == 0 {
		return nil, newError(method, codes.InvalidArgument, "the volume needs at least one capability")
	}
	var list []*spec.VolumeCapability
	for _, mode := range modes {
		c, err := v.capability(method, mode, caps)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// readerOnly reports whether an access mode allows no writer.
func readerOnly(accessMode string) bool { return strings.HasSuffix(accessMode, "-reader-only") }
