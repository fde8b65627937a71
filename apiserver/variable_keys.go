package apiserver

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// encryptionContext returns the name that binds a ciphertext to one version of one variable, so that it cannot be
// decrypted as any other. Stored variables depend on this format.
func encryptionContext(v *state.Variable) string {
	return strings.Join([]string{v.Namespace, v.Path, fmt.Sprint(v.Version)}, "\x00")
}

// decryptVariable decrypts one version of a variable.
func (s *Server) decryptVariable(snap *state.Snapshot, v *state.Variable) (*api.Variable, error) {
	return DecryptVariable(snap, v, s.b.Unseal)
}

// DecryptVariable decrypts one version of a variable with the given Backend.Unseal. It does not check permissions.
func DecryptVariable(
	snap *state.Snapshot, v *state.Variable, unseal func(key []byte, name string, sealed []byte) ([]byte, error),
) (*api.Variable, error) {
	key := snap.DataKey(v.DataKey)
	if key == nil {
		return nil, api.NewError(api.CodeConflict,
			"write the variable again, or restore the snapshot with --recovery-code",
			"variable %s was restored from another cluster's snapshot without its encryption key", v.Path)
	}
	text, err := unseal(key.Key, encryptionContext(v), v.Sealed)
	if err != nil {
		return nil, fmt.Errorf("read variable %s: %w", v.Path, err)
	}
	out := &api.Variable{VariableMetadata: variableView(snap, v)}
	if err := json.Unmarshal(text, &out.Items); err != nil {
		// err could reveal the secret
		return nil, fmt.Errorf("read variable %s: the decrypted value is not valid JSON", v.Path)
	}
	return out, nil
}

// dataKey returns the current encryption key. The cluster's first write creates it.
func (c *call) dataKey() (*state.DataKey, error) {
	if key := c.s.b.State.Snapshot().NewestDataKey(); key != nil {
		return key, nil
	}
	if err := c.rotateDataKey("", "", nil); err != nil {
		return nil, err
	}
	if key := c.s.b.State.Snapshot().NewestDataKey(); key != nil {
		return key, nil
	}
	return nil, errors.New("the cluster has no data key, although one was just created")
}

// rotateDataKey creates the key that succeeds the key with the ID after. signingKey may be nil.
func (c *call) rotateDataKey(requestID, after string, signingKey []byte) error {
	random := make([]byte, 40)
	_, _ = rand.Read(random) // documented never to fail
	_, err := c.commit(state.TurnDataKey{RequestID: requestID, After: after, ID: hex.EncodeToString(random[:8]),
		Key: random[8:], Time: c.s.b.Now(), SigningKey: signingKey})
	return err
}

func rotateKeyring(c *call) (*api.WriteResponse, error) {
	if err := c.rotateKeys(c.requestID); err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: c.index, RequestID: c.requestID}, nil
}
