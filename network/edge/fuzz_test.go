package edge

import (
	"bytes"
	"encoding/json"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/regions/gateway"
	"github.com/drover-io/drover/state"
)

// headerOnly is a message whose header announces a question that is missing.
var headerOnly = []byte{0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0}

// recordingWriter is a dns.ResponseWriter that records the responses.
type recordingWriter struct {
	dns.ResponseWriter
	from      net.Addr
	responses []*dns.Msg
}

func (r *recordingWriter) RemoteAddr() net.Addr { return r.from }

func (r *recordingWriter) WriteMsg(m *dns.Msg) error {
	r.responses = append(r.responses, m)
	return nil
}

// FuzzAnswer gives the handler every packet that the library can unpack, over UDP and TCP. Each gets one response that
// can be sent, and none causes a panic.
func FuzzAnswer(f *testing.F) {
	for _, q := range []struct {
		name  string
		qtype uint16
	}{
		{"web.", dns.TypeA}, {"pods.web.prod.drover.internal.", dns.TypeSRV},
		{"_web._tcp.service.consul.", dns.TypeSRV}, {"9.6.64.10.in-addr.arpa.", dns.TypePTR},
		{"10-64-6-1.web.", dns.TypeANY}, {"example.com.", dns.TypeMX},
	} {
		m := new(dns.Msg).SetQuestion(q.name, q.qtype)
		m.SetEdns0(1232, true)
		data, err := m.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	own := netip.MustParseAddr("169.254.53.53")
	s := &server{self: own, upstream: newUpstream(filepath.Join(f.TempDir(), "none"), "53", own, func(string) {})}
	s.snapshot.Store(View{Table: testTable(), Pods: map[netip.Addr]string{own: "prod"}}.snapshot(nil))
	f.Add(headerOnly)
	f.Fuzz(func(t *testing.T, data []byte) {
		s.panics = failOnPanic(t)
		for _, from := range []net.Addr{&net.UDPAddr{IP: own.AsSlice()}, &net.TCPAddr{IP: own.AsSlice()}} {
			r, w := new(dns.Msg), &recordingWriter{from: from}
			if r.Unpack(data) != nil {
				return
			}
			maxSize := dns.MaxMsgSize
			if from.Network() == "udp" {
				maxSize = udpSize(r)
			}
			s.ServeDNS(w, r)
			if len(w.responses) != 1 {
				t.Fatalf("%d responses to %v", len(w.responses), r)
			}
			m := w.responses[0]
			packed, err := m.Pack()
			if err != nil {
				t.Fatalf("cannot pack the response to %v: %v", r, err)
			}
			if !m.Response || m.Id != r.Id || len(packed) > maxSize {
				t.Fatalf("got %d bytes in response to %v, whose limit is %d: %v", len(packed), r, maxSize, m)
			}
		}
	})
}

func failOnPanic(t *testing.T) *panics.Recorder {
	return panics.NewRecorder(func(msg string, args ...any) { t.Error(msg, args) })
}

// FuzzCache stores arbitrary responses. A response from the cache must match the query and expire in time.
func FuzzCache(f *testing.F) {
	query := new(dns.Msg).SetQuestion("example.com.", dns.TypeA)
	for _, a := range []Answer{{}, {Records: addressRecord("example.com.", dns.TypeA, netip.MustParseAddr("192.0.2.1"),
		9)}} {
		data, err := reply(query, a).Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m := new(dns.Msg)
		c := newCache(1)
		now := time.Now()
		if m.Unpack(data) != nil {
			return
		}
		c.put(query, m, now)
		got := c.get(query, now)
		if got != nil && (got.Id != query.Id || got.Truncated || !slices.Equal(got.Question, query.Question)) {
			t.Fatalf("served %v", got)
		}
		if c.get(query, now.Add(maxAge)) != nil {
			t.Fatalf("%v is cached too long", m)
		}
	})
}

// FuzzChanges gives the edge any sequence of messages from its agent. It applies them without a panic, and a new edge
// that is sent the resulting view has the same services.
func FuzzChanges(f *testing.F) {
	withRoutes := testTable()
	withRoutes.Services[2].Routes = []state.Route{{Rule: "Host(`a`)",
		Middlewares: []state.Middleware{{AddPrefix: "/a"}}}}
	views := []View{{}, {Table: testTable()}, {Table: withRoutes, Certs: []proxy.Pair{{}}, Ordered: &proxy.Ordered{}},
		{}}
	var stream bytes.Buffer
	for i := range views[1:] {
		if err := json.NewEncoder(&stream).Encode(diff(views[i], views[i+1])); err != nil {
			f.Fatal(err)
		}
		f.Add(bytes.Clone(stream.Bytes()))
	}
	f.Add([]byte(`{"Files": -1, "Rest": {}, "Services": [{"Routes": [{}], "Endpoints": [{"Slot": 1}]}]}`))
	f.Fuzz(func(t *testing.T, stream []byte) {
		p := &child{gateway: gateway.New(nil), server: &server{}, panics: failOnPanic(t)}
		var err error
		if p.proxy, err = proxy.New(nil); err != nil {
			t.Fatal(err)
		}
		var v View
		for in := json.NewDecoder(bytes.NewReader(stream)); ; {
			var c update
			if in.Decode(&c) != nil {
				return
			}
			v = v.apply(c)
			p.applyView(v)
			new(fdReader).takeFiles(c.Files)
			again := View{}.apply(diff(View{}, v))
			if v.Table != nil && len(again.Table.Services) != len(v.Table.Services) {
				t.Fatalf("a new edge has %v, not %v", again.Table, v.Table)
			}
		}
	})
}
