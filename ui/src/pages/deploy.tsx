// The one page that creates applications. For an image or a Compose file, a form generates a job file, which the editor
// then plans and runs. Kubernetes manifests become several jobs, and have their own review.
import "../deploy/deploy.css";
import { useState } from "preact/hooks";
import { useMissingPermission, useSelf } from "../auth";
import { ComposeForm } from "../deploy/compose";
import { ContainerForm } from "../deploy/container";
import { ManifestForm } from "../deploy/kubernetes";
import type { Proposal } from "../deploy/proposal";
import { useTargetNamespace } from "../overview";
import { getParam, setParam } from "../router";
import { EditPage, JobEditor } from "./edit";

const sources = { image: "An image", compose: "A Compose file", kubernetes: "Kubernetes manifests", job: "A job file" };

/** The page at Nomad's URL for job files. With ?job, it edits an existing job. */
export const JobFilePage = () => (getParam("job") ? <EditPage /> : <DeployPage initial="job" />);

export function DeployPage({ initial = "image" }: { id?: string; initial?: string }) {
  const namespace = useTargetNamespace();
  const { data: self } = useSelf(namespace);
  const denied = useMissingPermission("submit-job", namespace);
  const [proposal, setProposal] = useState<Proposal>();
  const from = Object.hasOwn(sources, getParam("from")) ? getParam("from") : initial;
  const [pasted, setPasted] = useState("");
  const select = (source: string, text = "") => {
    setPasted(text);
    setParam("from", source);
  };
  const propose = (p: Proposal) => {
    setProposal(p);
    document.querySelector("main")?.scrollTo(0, 0);
    scrollTo(0, 0);
  };
  return (
    <>
      {/* The forms stay mounted, so that they keep their values while the user reviews the job file. */}
      <div hidden={proposal !== undefined}>
        <ul class="crumbs">
          <li>
            <a href="./">Applications</a>
          </li>
        </ul>
        <div class="title">
          <h1>Deploy</h1>
          <p>
            The application starts in namespace {namespace} once you have confirmed the plan. To deploy from Git,
            run <code class="mono">drover stack follow</code>.
          </p>
        </div>
        {denied && <p class="panel empty">Deploying {denied}.</p>}
        {self && !denied && (
          <>
            <div class="deploy-sources">
              {Object.entries(sources).map(([source, label]) => (
                <button key={source} class="btn" aria-pressed={source === from} onClick={() => select(source)}>
                  {label}
                </button>
              ))}
            </div>
            {from === "image" && <ContainerForm namespace={namespace} propose={propose} />}
            {from === "compose" && (
              <ComposeForm namespace={namespace} propose={propose} onManifest={(text) => select("kubernetes", text)} />
            )}
            {from === "kubernetes" && <ManifestForm namespace={namespace} pasted={pasted} />}
            {from === "job" && <EditPage />}
          </>
        )}
      </div>
      {proposal && (
        <JobEditor
          initial={{ source: proposal.source, variables: "" }}
          discard={() => setProposal(undefined)}
          generated={proposal}
        />
      )}
    </>
  );
}
