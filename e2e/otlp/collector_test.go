package otlp

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/collector/client"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/consumer/consumererror"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/receiver/otlpreceiver"
	"go.opentelemetry.io/collector/receiver/receivertest"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	token       = "s3cret-token"
	serviceHost = "otel.default.drover.internal"
)

type record struct {
	body, stream string
	time         time.Time
	resource     map[string]any
}

// collector runs the receiver with TLS. It requires the token, and rejects the line "poison".
type collector struct {
	port      string
	cert, key string

	mu      sync.Mutex
	records []record
}

func newCollector() *collector {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{{127, 0, 0, 1}}, DNSNames: []string{serviceHost},
	}
	cert := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	encodedKey := must(x509.MarshalPKCS8PrivateKey(key))

	return &collector{
		port: freePort(),
		cert: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		key:  string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey})),
	}
}

func (c *collector) start(t *testing.T) (stop func()) {
	factory := otlpreceiver.NewFactory()
	cfg := factory.CreateDefaultConfig()
	settings := confmap.NewFromStringMap(map[string]any{"protocols::http": map[string]any{
		"endpoint": "127.0.0.1:" + c.port, "include_metadata": true, "max_request_body_size": 100_000,
		"tls": map[string]any{"cert_pem": c.cert, "key_pem": c.key},
	}})
	check(t, settings.Unmarshal(cfg))

	next := must(consumer.NewLogs(c.consume))
	receiver := must(factory.CreateLogs(t.Context(), receivertest.NewNopSettings(factory.Type()), cfg, next))
	check(t, receiver.Start(t.Context(), componenttest.NewNopHost()))

	stop = sync.OnceFunc(func() { check(t, receiver.Shutdown(context.Background())) })
	t.Cleanup(stop)
	return stop
}

func (c *collector) consume(ctx context.Context, logs plog.Logs) error {
	if !slices.Contains(client.FromContext(ctx).Metadata.Get("Authorization"), "Bearer "+token) {
		return status.Error(codes.Unauthenticated, "wrong token")
	}

	var records []record
	for _, of := range logs.ResourceLogs().All() {
		resource := of.Resource().Attributes().AsRaw()
		for _, r := range of.ScopeLogs().At(0).LogRecords().All() {
			if r.Body().Str() == "poison" {
				return consumererror.NewPermanent(errors.New("invalid line"))
			}
			stream, _ := r.Attributes().Get("log.iostream")
			records = append(records, record{r.Body().Str(), stream.Str(), r.Timestamp().AsTime(), resource})
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.records = append(c.records, records...)
	return nil
}

// expect waits until a job has as many records as want, and checks their bodies.
func (c *collector) expect(t *testing.T, job string, want ...string) (got []record) {
	t.Helper()
	eventually(t, "the lines of "+job, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		got = slices.DeleteFunc(slices.Clone(c.records), func(r record) bool { return r.resource["drover.job"] != job })
		return len(got) >= len(want)
	})

	for i, r := range got {
		if i >= len(want) || r.body != want[i] {
			t.Fatalf("job %s: record %d of %d is %q", job, i, len(got), r.body)
		}
	}
	return got
}
