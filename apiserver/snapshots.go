package apiserver

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func snapshotHandlers() handlers {
	return handlers{
		"operator.snapshot.list":    respond(listSnapshots),
		"operator.snapshot.save":    saveSnapshot,
		"operator.snapshot.restore": restoreSnapshot,

		"operator.recovery-code":        read(readRecoveryCode, nil),
		"operator.recovery-code.rotate": respond(rotateRecoveryCode),
	}
}

func listSnapshots(c *call) (*api.SnapshotFiles, error) {
	if c.s.b.Tools == nil {
		return nil, errNoTools()
	}
	v, err := c.s.b.Tools.Snapshots(c.ctx)
	if err == nil && v.Files == nil {
		v.Files = []api.SnapshotFile{}
	}
	return v, err
}

// saveSnapshot streams a snapshot. The client detects truncation from the snapshot's framing and checksums.
func saveSnapshot(c *call) error {
	snap, err := c.snapshot(nil)
	if err != nil {
		return err
	}
	c.index = snap.Index()
	h := c.w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="drover-%d.snap"`, snap.Index()))
	if c.r.Header.Get(api.HeaderWantDigest) != "" {
		sum := sha256.New()
		if err := snap.Backup(sum); err != nil {
			return err
		}
		h.Set("Digest", "sha-256="+base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	}
	c.setHeaders(h)
	return snap.Backup(c.w)
}

func restoreSnapshot(c *call) error {
	size := c.r.ContentLength
	if size < 0 {
		size = api.MaxSnapshot // chunked upload; the framing and checksums detect truncation
	}
	if size == 0 {
		return api.NewError(api.CodeInvalid, "", "the request body is empty")
	}
	code := c.r.Header.Get(api.HeaderRecovery)
	if code != "" && !c.grant.Allows(api.CapACLWrite, "") { // a restore with the code imports tokens
		return c.permissionDenied(api.CapACLWrite, "")
	}
	before, body := c.s.b.State.Snapshot(), &bodyReader{r: c.in}
	if err := c.s.b.Operator.RestoreSnapshot(c.ctx, body, size, code); err != nil {
		if body.err != nil {
			return c.bodyError(body.err)
		}
		if errors.Is(err, state.ErrCorrupt) {
			return api.NewError(api.CodeInvalid, "check it with `drover operator snapshot inspect`",
				"cannot restore the snapshot: %s", err)
		}
		return err
	}
	c.audit("the cluster", nil)
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	out := &api.RestoreResponse{WriteResponse: api.WriteResponse{Index: c.index}}
	// the caller can already read these paths in the snapshot file
	for v := range snap.Variables(api.AllNamespaces, "") {
		if snap.DataKey(v.DataKey) == nil {
			out.Locked = append(out.Locked, variableView(snap, v))
		}
	}
	for t := range snap.ACLTokens() {
		if code != "" && before.ACLToken(t.SecretHash) == nil {
			out.Tokens++
		}
	}
	for i := range snap.SSOIssuers() {
		if code != "" && before.SSOIssuer(i.Name) == nil {
			out.Issuers++
		}
	}
	return c.reply(out)
}

func readRecoveryCode(c *call, snap *state.Snapshot) (*api.RecoveryCode, error) {
	if snap.RecoveryCode() == "" {
		return nil, api.NewError(api.CodeConflict, "try again once the cluster is secure or has variables",
			"this cluster has no keys, so its snapshots need no recovery code")
	}
	c.audit("the recovery code", nil)
	return &api.RecoveryCode{Code: snap.RecoveryCode()}, nil
}

func rotateRecoveryCode(c *call) (*api.WriteResponse, error) {
	secret := make([]byte, state.RecoverySecretSize)
	_, _ = rand.Read(secret) // documented never to fail
	return c.commit(state.TurnRecoveryCode{RequestID: c.requestID, Secret: secret, Time: c.s.b.Now()})
}

// bodyReader records read errors, to distinguish a failed upload from corrupt content.
type bodyReader struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (r *bodyReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}
