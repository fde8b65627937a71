package api

import (
	"context"
	"time"
)

// csiCallTimeout exceeds the time that a plugin gets for one call.
const csiCallTimeout = 150 * time.Second

// CSICall is a gRPC call for a CSI controller plugin.
type CSICall struct {
	AllocID  string // the allocation that runs the plugin
	PluginID string
	Method   string
	Request  []byte // encoded protocol buffer
}

// CSIResult is the outcome of a CSICall.
type CSIResult struct {
	Response []byte `json:",omitempty"`
	Code     int    `json:",omitempty"` // gRPC status code
	Message  string `json:",omitempty"`
}

// csiError is a CSIResult that reports a failure.
type csiError struct{ *CSIResult }

// Error returns the plugin's message.
func (e csiError) Error() string { return e.Message }

// CSIStatus returns the gRPC status.
func (e csiError) CSIStatus() (code int, msg string) { return e.Code, e.Message }

// CSITransport returns a csi.Transport to a controller plugin on the agent's node.
func (c *Client) CSITransport(allocID, pluginID string) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, method string, request []byte) ([]byte, error) {
		call := &CSICall{AllocID: allocID, PluginID: pluginID, Method: method, Request: request}
		result, err := callInto[CSIResult](ctx, c, apiCall{route: "node-protocol.csi.call", body: call})
		switch {
		case err != nil:
			return nil, err
		case result.Code != 0:
			return nil, csiError{result}
		}
		return result.Response, nil
	}
}
