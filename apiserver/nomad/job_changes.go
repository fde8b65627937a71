package nomad

import (
	"cmp"
	"errors"
	"net/url"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
)

// jobRequest decodes a request that contains a job, and returns the job too. As in Nomad, a job without a namespace
// gets that of the request.
func jobRequest(x *exchange) (req, spec object, err error) {
	if req, err = decodeObject(x); err != nil {
		return nil, nil, err
	}
	if spec = objectOf(req[req.key("Job")]); spec == nil {
		return nil, nil, api.NewError(api.CodeInvalid, `send {"Job": {…}}`, "Job is required")
	}
	namespace := cmp.Or(x.query.Get("namespace"), req.text("Namespace"))
	if spec.text("Namespace") == "" && namespace != "" && namespace != api.AllNamespaces {
		spec.set("Namespace", namespace)
		req.set("Job", spec)
	}
	if x.query.Get("namespace") == api.AllNamespaces {
		x.query.Del("namespace")
	}
	return req, spec, nil
}

func registerJob(x *exchange) (any, error) {
	req, spec, err := jobRequest(x)
	if err != nil {
		return nil, err
	}
	if id := x.id(); id != "" && id != spec.text("ID") {
		return nil, api.NewError(api.CodeInvalid, "", "job %q in the path does not match %q in the request body", id,
			spec.text("ID"))
	}
	var res api.JobRegisterResponse
	err = x.call("job.register", "", x.query, req, &res)
	return registration(res), err
}

// registration translates the response to a job update.
func registration(r api.JobRegisterResponse) any {
	return struct {
		api.JobRegisterResponse
		evalRef
		Warnings string
	}{r, evalOfJob(r, evaluation.Register, r.JobModifyIndex), strings.Join(r.Warnings, "\n")}
}

// scaling is like registration for a change of a count, which does not always create a version.
func scaling(r api.JobRegisterResponse) any {
	if r.Index == r.JobModifyIndex {
		return registration(r)
	}
	return struct {
		api.JobRegisterResponse
		evalRef
		Warnings string
	}{r, evalOfJob(r, evaluation.Scale, r.Index), strings.Join(r.Warnings, "\n")}
}

func evalOfJob(r api.JobRegisterResponse, trigger evaluation.Trigger, index uint64) evalRef {
	if r.Periodic || r.ParameterizedJob { // only its children are scheduled
		return evalRef{}
	}
	return newEvalRef(r.Namespace, r.ID, trigger, index)
}

func dispatchOf(r api.DispatchResponse) any {
	return struct {
		api.DispatchResponse
		evalRef
	}{r, newEvalRef(r.Namespace, r.DispatchedJobID, evaluation.Register, r.JobModifyIndex)}
}

// dispatchJob also accepts the idempotency token in the body, where python-nomad sends it.
func dispatchJob(x *exchange) (any, error) {
	req, err := decodeObject(x)
	if err != nil {
		return nil, err
	}
	if token := req.text("idempotency_token"); token != "" {
		req.set("IdempotencyToken", token)
		delete(req, req.key("idempotency_token"))
	}

	var res api.DispatchResponse
	err = x.call("job.dispatch", x.id(), x.query, req, &res)
	return dispatchOf(res), err
}

func stopJob(x *exchange) (any, error) {
	var out struct {
		api.WriteResponse
		evalRef
		JobModifyIndex uint64
	}
	err := x.call("job.stop", x.id(), x.query, nil, &out.WriteResponse)
	out.evalRef, out.JobModifyIndex = newEvalRef(x.namespace(), x.id(), evaluation.Deregister, out.Index), out.Index
	return out, err
}

// evaluateJob returns the evaluation of a job's last change. The scheduler needs no request to look at a job again.
func evaluateJob(x *exchange) (any, error) {
	req, err := decodeObject(x)
	if err != nil {
		return nil, err
	}
	if options := req[req.key("EvalOptions")]; options != nil && !isUnset(options) {
		return nil, notSupported("forcing a reschedule: run `drover job start --force` for a job that has ended")
	}
	var j api.JobView
	if err := x.call("job.read", x.id(), x.query, nil, &j); err != nil {
		return nil, err
	}
	if j.StartsRuns() {
		return nil, api.NewError(api.CodeInvalid, "", "job %s is not evaluated, because it only launches jobs", j.ID)
	}
	return struct {
		evalRef
		JobModifyIndex uint64
	}{newEvalRef(j.Namespace, j.ID, lastTrigger(j.Job), j.JobModifyIndex), j.JobModifyIndex}, nil
}

func planJob(x *exchange) (any, error) {
	req, spec, err := jobRequest(x)
	if err != nil {
		return nil, err
	}
	var res api.JobPlanResponse
	if err := x.call("job.plan", x.id(), x.query, req, &res); err != nil {
		return nil, err
	}
	var stored struct{ Stop bool }
	if res.JobModifyIndex > 0 {
		err := x.lookup("job.read", x.id(), inNamespace(cmp.Or(spec.text("Namespace"), api.DefaultNamespace)), &stored)
		if errors.Is(err, api.ErrForbidden) { // an unchanged job that places allocations is not running
			stored.Stop = len(res.Diff) == 0 && res.Changes()
		} else if err != nil && !errors.Is(err, api.ErrNotFound) {
			return nil, err
		}
	}
	return planOf(x.id(), res, stored.Stop), nil
}

// validation is the result of validating a job.
type validation struct {
	DriverConfigValidated bool
	ValidationErrors      []string
	Error                 string
	Warnings              string
}

// validateJob plans a job, which runs the checks of a registration. For a caller who may not plan, it parses the job.
func validateJob(x *exchange) (any, error) {
	req, spec, err := jobRequest(x)
	if err != nil {
		return nil, err
	}
	if spec.text("ID") == "" {
		return validation{ValidationErrors: []string{"the job has no ID"}, Error: "the job has no ID"}, nil
	}
	raw := req[req.key("Job")]
	var planned api.JobPlanResponse
	err = x.call("job.plan", spec.text("ID"), x.query, object{"Job": raw}, &planned)
	out := validation{DriverConfigValidated: true, Warnings: strings.Join(planned.Warnings, "\n")}
	if errors.Is(err, api.ErrForbidden) {
		query := inNamespace(cmp.Or(spec.text("Namespace"), api.DefaultNamespace))
		out.DriverConfigValidated = false
		err = x.call("job.parse", "", query, api.JobParseRequest{JobHCL: string(raw)}, nil)
	}
	if errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrConflict) {
		out.Error, out.ValidationErrors = err.Error(), strings.Split(err.Error(), "\n")
		return out, nil
	}
	return out, err
}

// moveTagToQuery moves a job version's tag from Nomad's path, /v1/job/web/versions/stable/tag, to the query.
func moveTagToQuery(u *url.URL, q url.Values) {
	path, isTag := strings.CutSuffix(u.EscapedPath(), "/tag")
	at := strings.LastIndex(path, "/versions/")
	if !isTag || at < 0 || !strings.HasPrefix(path, "/v1/job/") {
		return
	}
	tag, err := url.PathUnescape(path[at+len("/versions/"):])
	if err != nil || strings.Contains(path[at+len("/versions/"):], "/") {
		return
	}
	q.Set("tag", tag)
	u.RawPath = path[:at] + "/tag"
	u.Path, _ = url.PathUnescape(u.RawPath) // a substring of a valid path
}
