package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// A client and a cluster work together if both support feature.MinLevel of the newer one, which therefore decides.

// UpgradeHint is the Next of an Error that has a RequiredLevel.
const UpgradeHint = "upgrade the cluster with `drover upgrade`, and finish with `drover upgrade finalize`"

// levelProbeTimeout limits the delay that asking for a cluster's level adds to a request.
const levelProbeTimeout = 2 * time.Second

// AnswerLevel sets HeaderLevel in the response to a request that has it, and returns an error if the sender is too
// old. Plain HTTP clients and Nomad's clients send no level, and are always served.
func AnswerLevel(response, request http.Header) *Error {
	level, err := strconv.Atoi(request.Get(HeaderLevel))
	if err != nil {
		return nil
	}

	response.Set(HeaderLevel, strconv.Itoa(state.MaxLevel))
	if level >= feature.MinLevel {
		return nil
	}
	return NewError(CodeInvalid, "install drover "+feature.MinRelease+" or newer on this machine",
		"this client is too old for the cluster: it supports feature level %d, and the cluster needs %d or higher",
		level, feature.MinLevel)
}

// do is like send, but says so if the cluster is too old for this client or for the request.
func (c *Client) do(ctx context.Context, x apiCall) (*http.Response, error) {
	res, err := c.send(ctx, x)
	if e, ok := errors.AsType[*Error](err); ok && e.Cause == cause.UnknownField {
		if body := withoutRecord(x.body); body != nil {
			x.body = body
			res, err = c.send(ctx, x)
		}
	}

	rt := c.routes[x.route]
	switch {
	case rt.Peer != "" || c.cfg.NodeID != "": // an agent's level is checked when it joins
		return res, err
	case err != nil:
		return nil, c.explainRefusal(ctx, err)
	case rt.Write || !mayBeTooOld(res.Header) || c.levelChecked.Load(): // a write that has happened is no failure
		return res, nil
	}

	if info := c.probeLevel(ctx); isTooOld(info) {
		_ = res.Body.Close() // the response is not used
		return nil, errClusterTooOld(info)
	}
	c.levelChecked.Store(true)
	return res, nil
}

// withoutRecord returns a submission for servers of the previous release, which store no Release and have none of the
// refusals that Allow lifts. It returns nil for other requests.
func withoutRecord(body any) any {
	switch req := body.(type) {
	case *JobRegisterRequest:
		plain := *req
		plain.Release, plain.Allow = nil, Allow{}
		return &plain
	case *JobPlanRequest:
		plain := *req
		plain.Allow = Allow{}
		return &plain
	case *ApplyRequest:
		plain := *req
		plain.Jobs, plain.Allow = slices.Clone(req.Jobs), Allow{}
		for i := range plain.Jobs {
			plain.Jobs[i].Release = nil
		}
		return &plain
	}
	return nil
}

// mayBeTooOld reports whether a response is from an agent that states no supported level.
func mayBeTooOld(h http.Header) bool {
	level, _ := strconv.Atoi(h.Get(HeaderLevel)) // 0 if the header is absent
	return h.Get(HeaderAgent) != "" && level < feature.MinLevel
}

// explainRefusal replaces the error of a request that an agent may not have understood, if the cluster's level is why.
func (c *Client) explainRefusal(ctx context.Context, err error) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	isUnknown := e.Code == CodeNoRoute || e.Code == CodeMethod || e.Cause == cause.UnknownField
	if !isUnknown && e.Code != CodeInvalid && e.RequiredLevel == 0 {
		return err
	}

	switch info := c.probeLevel(ctx); {
	case isTooOld(info):
		return errClusterTooOld(info)
	case isUnknown && info != nil && info.Level < state.MaxLevel:
		return &Error{Code: e.Code, Next: UpgradeHint, RequiredLevel: state.MaxLevel, Message: fmt.Sprintf(
			"this needs feature level %d, but the cluster is at level %d", state.MaxLevel, info.Level)}
	}
	return err
}

// probeLevel returns the cluster's levels, or nil if it does not tell.
func (c *Client) probeLevel(ctx context.Context) *AccessInfo {
	ctx, cancel := context.WithTimeout(ctx, levelProbeTimeout)
	defer cancel()

	res, err := c.send(ctx, apiCall{route: "status.access"})
	if err != nil {
		return nil
	}
	defer func() { _ = res.Body.Close() }() // the body has been read

	var info AccessInfo
	if res.Header.Get(HeaderAgent) == "" || decodeResponse(res, &info) != nil {
		return nil
	}
	return &info
}

func isTooOld(info *AccessInfo) bool {
	if info == nil {
		return false
	}
	isNew := info.Level == 1 && info.PendingLevel >= feature.MinLevel // its first leader is about to raise the level
	return info.Level < feature.MinLevel && !isNew
}

func errClusterTooOld(info *AccessInfo) *Error {
	next := "use drover " + feature.MinRelease + " to upgrade the cluster to that version, and to finalize the upgrade"
	if info.PendingLevel >= feature.MinLevel {
		next = "use drover " + feature.MinRelease + " to finish the cluster's upgrade with `drover upgrade finalize`"
	}
	return NewError(CodeConflict, next,
		"the cluster is too old for this client, which needs feature level %d or higher", feature.MinLevel)
}
