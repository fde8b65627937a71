package csi

import (
	"context"
	"path"
	"slices"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	// CallTimeout limits a call that acts on a volume or a snapshot. The plugin may continue afterwards, and a repeated
	// call picks up the result.
	CallTimeout = 2 * time.Minute
	// queryTimeout limits a call that only describes the plugin.
	queryTimeout = 10 * time.Second
)

// Transport sends an encoded request to a plugin and returns the encoded response. method is a full gRPC method name.
// An error counts as a lost connection unless it has a gRPC status or a method "CSIStatus() (code int, msg string)".
type Transport func(ctx context.Context, method string, request []byte) ([]byte, error)

// call makes one call. Its error is an *Error that does not contain any of the secrets.
func (t Transport) call(ctx context.Context, timeout time.Duration, method string, req, resp proto.Message,
	secrets ...string) error {
	name := path.Base(method)
	data, err := proto.Marshal(req)
	if err != nil {
		return newError(name, codes.InvalidArgument, "cannot encode the request: %v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if data, err = t(ctx, method, data); err != nil {
		s := statusOf(err)
		return &Error{Method: name, Code: s.Code(), Message: sanitize(s.Message(), secrets)}
	}
	if err := proto.Unmarshal(data, resp); err != nil {
		return newError(name, codes.Unknown, "cannot decode the response: %v", err)
	}
	return nil
}

// statusOf returns the gRPC status of a Transport's error.
func statusOf(err error) *status.Status {
	if relayed, ok := err.(interface{ CSIStatus() (int, string) }); ok {
		code, msg := relayed.CSIStatus()
		return status.New(codes.Code(code), msg)
	}
	if s, ok := status.FromError(err); ok {
		return s
	}
	if s := status.FromContextError(err); s.Code() != codes.Unknown {
		return s
	}
	return status.New(codes.Unavailable, err.Error())
}

// Relay makes a call on behalf of a Controller on another node. It returns the response, or a gRPC status.
// Methods that a Controller does not use are refused.
func Relay(ctx context.Context, t Transport, method string, request []byte) (response []byte, code int, msg string) {
	if !slices.Contains(controllerMethods(), method) {
		return nil, int(codes.Unimplemented), "the method is not relayed"
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	response, err := t(ctx, method, request)
	if err != nil {
		s := statusOf(err)
		return nil, int(s.Code()), s.Message()
	}
	return response, int(codes.OK), ""
}

func controllerMethods() []string {
	return []string{
		spec.Identity_GetPluginCapabilities_FullMethodName,
		spec.Controller_ControllerGetCapabilities_FullMethodName,
		spec.Controller_CreateVolume_FullMethodName,
		spec.Controller_DeleteVolume_FullMethodName,
		spec.Controller_ValidateVolumeCapabilities_FullMethodName,
		spec.Controller_ControllerPublishVolume_FullMethodName,
		spec.Controller_ControllerUnpublishVolume_FullMethodName,
		spec.Controller_ControllerExpandVolume_FullMethodName,
		spec.Controller_CreateSnapshot_FullMethodName,
		spec.Controller_DeleteSnapshot_FullMethodName,
		spec.Controller_ListSnapshots_FullMethodName,
	}
}

// Subject returns the ID or name of the volume or snapshot that an encoded controller request changes, or "".
func Subject(method string, request []byte) string {
	switch method {
	case spec.Controller_CreateVolume_FullMethodName, spec.Controller_DeleteVolume_FullMethodName,
		spec.Controller_ValidateVolumeCapabilities_FullMethodName,
		spec.Controller_ControllerPublishVolume_FullMethodName,
		spec.Controller_ControllerUnpublishVolume_FullMethodName,
		spec.Controller_ControllerExpandVolume_FullMethodName, spec.Controller_CreateSnapshot_FullMethodName,
		spec.Controller_DeleteSnapshot_FullMethodName:
		// It is field 1 of all these requests, and an encoder writes fields in order.
		if field, _, n := protowire.ConsumeTag(request); n > 0 && field == 1 {
			subject, _ := protowire.ConsumeString(request[n:])
			return subject
		}
	}
	return ""
}
