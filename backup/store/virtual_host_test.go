package store

import (
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
)

func TestVirtualHostedStyle(t *testing.T) {
	r2 := strings.Repeat("a", 32) + ".r2.cloudflarestorage.com"
	for address, want := range map[string]string{
		"my.data.s3.eu-west-1.amazonaws.com/prod": "s3.eu-west-1.amazonaws.com/my.data/prod",
		"data.s3.amazonaws.com":                   "s3.amazonaws.com/data",
		"data.s3.us-west-004.backblazeb2.com/a/b": "s3.us-west-004.backblazeb2.com/data/a/b",
		"data.fsn1.your-objectstorage.com/":       "fsn1.your-objectstorage.com/data",
		"data." + r2 + "/prod":                    r2 + "/data/prod",

		// These are in path style.
		r2 + "/data": "",
		"s3.dualstack.us-east-1.amazonaws.com/data":           "",
		"bucket.vpce-1a.s3.us-east-1.vpce.amazonaws.com/data": "",
		"minio.s3.example.com/data":                           "",
	} {
		if want == "" {
			want = address
		}
		if l, err := Parse("s3:" + address); err != nil || l.String() != "s3:https://"+want {
			t.Errorf("%s: got %s, %v; want %s", address, l, err, want)
		}
	}
}

func TestErrorSuggestsPathStyle(t *testing.T) {
	for address, want := range map[string]string{
		"data.s3.example.com:9000/prod": "use s3:https://s3.example.com:9000/data/prod",
		"s3.example.com/data":           "that the bucket exists",
		"192.0.2.1/data":                "that the bucket exists",
	} {
		l, err := Parse("s3:" + address)
		if err != nil {
			t.Fatal(err)
		}
		refusal := minio.ErrorResponse{StatusCode: http.StatusBadRequest, Message: "Invalid endpoint: location"}
		err = (&bucket{Location: l}).explain(t.Context(), "", refusal, ErrCredentials)
		if !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: got %q, want it to end with %q", address, err, want)
		}
	}
}
