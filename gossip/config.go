package gossip

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/internal/panics"
)

// Config configures a gossip member.
type Config struct {
	Name          string // node ID; must be unique among live members
	BindAddr      string // IP address to listen on, for UDP and TCP
	BindPort      int    // 0 picks a free port; see Gossip.Addr
	AdvertiseAddr string // IP address that other members use; defaults to BindAddr or a private address of the host
	AdvertisePort int    // defaults to BindPort

	Keys Keys
	Tags Tags

	// Listen opens the transport. If it is nil or returns nil, the host's UDP and TCP sockets are used.
	Listen func() (memberlist.Transport, error)

	// RejoinInterval is how often a dead member is contacted, so that partitions of any duration heal.
	RejoinInterval time.Duration
	RememberDead   time.Duration // how long Members lists members that are dead or have left
	Logger         hclog.Logger
	Panics         *panics.Recorder // records panics in message handlers; if nil, they are only logged

	sharesPort, public bool // see OpenPublic
}

// DefaultConfig returns settings for a local network, with which a failed member is detected within about 10 s.
func DefaultConfig() Config {
	return Config{
		BindAddr:       "0.0.0.0",
		RejoinInterval: 30 * time.Second,
		RememberDead:   24 * time.Hour,
		Logger:         hclog.NewNullLogger(),
	}
}

// Validate returns an error for missing or invalid settings.
func (c Config) Validate() error {
	var errs []error
	if c.Name == "" {
		errs = append(errs, errors.New("name (node ID) is empty"))
	}
	if err := c.Keys.validate(); err != nil {
		errs = append(errs, err)
	}
	if c.Logger == nil || c.RejoinInterval <= 0 || c.RememberDead <= 0 {
		errs = append(errs, errors.New("logger, RejoinInterval and RememberDead must be set; start from DefaultConfig"))
	}
	if _, err := c.Tags.encode(); err != nil {
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("check gossip configuration: %w", err)
	}
	return nil
}
