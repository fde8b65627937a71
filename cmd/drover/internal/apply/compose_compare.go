package apply

import (
	"context"
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
)

// unknownValue stands for a stored value that differs from the input. Items are text, so none has this value.
const unknownValue = "\xff"

// compare takes the place of read for a token that may not read a variable. It sets s.compared unless the servers
// refuse to compare a Secret.
func (s *secretChange) compare(ctx context.Context, c *api.Client) error {
	stored, err := c.CompareVariable(ctx, s.path, s.after, api.WriteOptions{Namespace: s.namespace})
	if !s.compose && errors.Is(err, api.ErrForbidden) {
		return s.read(ctx, c)
	}
	if err != nil {
		return err
	}

	s.compared, s.readIndex, s.readVersion = true, stored.ModifyIndex, stored.Version
	s.before = map[string]string{}
	for _, name := range stored.Names {
		if slices.Contains(stored.Changed, name) {
			s.before[name] = unknownValue
		} else if value, given := s.after[name]; given {
			s.before[name] = value
		} else {
			s.others = append(s.others, name)
		}
	}
	return nil
}
