package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/netshare"
)

// createNetworkVolume requires the right to manage nodes, because they will connect to the server as root, and the
// right to read the credentials, because they will be sent to it.
func createNetworkVolume(c *call, snap *state.Snapshot, req *api.VolumeCreateRequest,
	v *state.Volume) (*api.WriteResponse, error) {
	denied := ""
	switch {
	case !c.grant.Allows(api.CapNodeWrite, ""):
		denied = fmt.Sprintf("a network share is mounted by the nodes as root, so creating one requires %s",
			api.CapNodeWrite)
	case req.Credentials != "" && !c.grant.Variable(v.Namespace, req.Credentials, state.VariableRead):
		denied = fmt.Sprintf("you may not read variable %.200q in namespace %s", req.Credentials, v.Namespace)
	}
	if denied != "" {
		err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(), "permission denied: %s",
			denied)
		c.audit(c.r.URL.Path, err)
		return nil, err
	}
	v.Network = &state.NetworkVolume{Type: req.Type, Source: req.Source, Options: req.Options,
		Credentials: req.Credentials, CredentialsNamespace: v.Namespace}
	err := v.Validate()
	if req.NodeID != "" || req.NodePool != "" || len(req.Constraints) > 0 || req.Policy != nil {
		err = errors.New("a network share is not on a node, so it has no node, constraints, replicas or snapshots")
	}
	if err == nil {
		_, err = c.s.shareLogin(snap, v.Network)
	}
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", req.Name, err)
	}
	return c.commit(state.CreateVolume{RequestID: c.requestID, Volume: v, Time: c.s.b.Now()})
}

// shareLogin returns the credentials of a network share. Items of its variable take precedence over its options.
func (s *Server) shareLogin(snap *state.Snapshot, n *state.NetworkVolume) (netshare.Login, error) {
	share, err := n.Share()
	if err != nil || n.Credentials == "" {
		return share.Login, err
	}
	fail := func(err error) (netshare.Login, error) {
		return netshare.Login{}, fmt.Errorf("credentials in variable %.200q of namespace %s: %w", n.Credentials,
			n.CredentialsNamespace, err)
	}
	v := snap.Variable(n.CredentialsNamespace, n.Credentials)
	if v == nil {
		return fail(errors.New("the variable does not exist; create it with `drover var put`"))
	}
	plain, err := s.decryptVariable(snap, v)
	if err != nil {
		return fail(err)
	}
	login := netshare.Login{Username: cmp.Or(plain.Items["username"], share.Login.Username),
		Password: plain.Items["password"], Domain: cmp.Or(plain.Items["domain"], share.Login.Domain)}
	if _, has := plain.Items["password"]; !has || login.Username == "" {
		return fail(errors.New("the variable needs the items username and password"))
	}
	if err := login.Validate(); err != nil {
		return fail(err)
	}
	return login, nil
}

// protoShareMount describes a network share to the node of an allocation that has a claim on it.
func protoShareMount(c *call, req *api.ShareMountRequest) (*api.ShareMount, error) {
	snap := c.s.b.State.Snapshot()
	var claims []state.VolumeClaim
	a, v := snap.Alloc(req.AllocID), snap.Volume(req.Key)
	if a != nil && a.NodeID == req.NodeID && v != nil && v.Network != nil {
		claims = snap.ClaimsOf(a, v)
	}
	if len(claims) == 0 {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %.64s does not use a share %.200q on node %s",
			req.AllocID, req.Key, req.NodeID)
	}
	login, err := c.s.shareLogin(snap, v.Network)
	if err != nil {
		return &api.ShareMount{Waiting: err.Error()}, nil
	}
	exclusive := func(c state.VolumeClaim) bool { return c.OneWriter() || c.Writes && c.OneNode() }
	return &api.ShareMount{Volume: *v.Network, OnlyWriter: slices.ContainsFunc(claims, exclusive),
		Username: login.Username, Password: login.Password, Domain: login.Domain}, nil
}
