package main

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"strings"

	"golang.org/x/net/http2/hpack"
)

// Parts of HTTP/2, see RFC 9113.
const (
	clientPreface           = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeaderSize         = 9
	frameData, frameHeaders = 0, 1
	flagEndStream           = 1
)

var readOnlyMethod = regexp.MustCompile(
	`/(Get|List.*|Stat.*|Info|Read|Mounts|Usage|Metrics|Version|Plugin.*|Server|Wait|View)$`)

// grpcConn follows the requests on a connection to containerd.
type grpcConn struct {
	out, in bytes.Buffer
	headers *hpack.Decoder
	methods map[uint32]string // by stream, such as "Tasks/Start"
}

type frame struct {
	kind    byte
	last    bool
	stream  uint32
	payload []byte
}

func newGRPCConn() *grpcConn {
	return &grpcConn{headers: hpack.NewDecoder(4096, nil), methods: map[uint32]string{}}
}

// sent returns the step of a request that ends in data, or "". Only requests for tasks are not atomic.
func (c *grpcConn) sent(data []byte) (step string) {
	for _, f := range readFrames(&c.out, bytes.TrimPrefix(data, []byte(clientPreface))) {
		if f.kind == frameHeaders {
			fields, _ := c.headers.DecodeFull(f.payload) // the test fails if its expected requests are not seen
			for _, field := range fields {
				if field.Name == ":path" && !readOnlyMethod.MatchString(field.Value) {
					c.methods[f.stream] = field.Value[strings.LastIndexByte(field.Value, '.')+1:]
				}
			}
		}
		if method := c.methods[f.stream]; strings.HasPrefix(method, "Tasks/") && f.kind == frameData && f.last {
			step = method + " sent"
		}
	}
	return step
}

// received returns the step of a successful response in data, or "". Error responses have no data frame.
func (c *grpcConn) received(data []byte) (step string) {
	for _, f := range readFrames(&c.in, data) {
		if method := c.methods[f.stream]; method != "" && f.kind == frameData {
			step = method + " done"
		}
	}
	return step
}

// readFrames appends data to a buffer and takes the complete frames from it.
func readFrames(buf *bytes.Buffer, data []byte) (frames []frame) {
	buf.Write(data)
	for buf.Len() >= frameHeaderSize {
		size := frameHeaderSize + int(binary.BigEndian.Uint32(buf.Bytes())>>8)
		if buf.Len() < size {
			break
		}

		b := buf.Next(size)
		frames = append(frames, frame{kind: b[3], last: b[4]&flagEndStream != 0, stream: binary.BigEndian.Uint32(b[5:]),
			payload: b[frameHeaderSize:]})
	}
	return frames
}
