// Lists the volumes of all types.
import { useState } from "preact/hooks";
import { filterString, query } from "../api";
import { PagedTable } from "../components/table";
import { pluralize } from "../format";
import { DialogButton, useCan } from "../manage/form";
import { namespace, useTargetNamespace } from "../overview";
import { getParam, setParam } from "../router";
import type { VolumeView } from "../types";
import { volumeColumns, volumeID } from "../volumes/common";
import { CreateVolume } from "../volumes/settings";

export function VolumesPage() {
  const [total, setTotal] = useState<number>();
  const target = useTargetNamespace();
  const mayCreate = useCan("volume:write", target);
  const search = getParam("search");
  const filter = search && `Name contains ${filterString(search)}`;
  return (
    <>
      <div class="title">
        <h1>Volumes</h1>
        {!!total && <p>{pluralize(total, "volume")}</p>}
        {mayCreate && (
          <div class="buttons actions">
            <DialogButton label="Create volume" primary>
              <CreateVolume namespace={target} />
            </DialogButton>
          </div>
        )}
      </div>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Name"
          aria-label="Search volumes by name"
          value={search}
          onInput={(e) => setParam("search", e.currentTarget.value)}
        />
      </div>
      <PagedTable<VolumeView>
        label="Volumes"
        defaultSort="Name"
        columns={Object.values(volumeColumns)}
        onTotal={setTotal}
        id={volumeID}
        path={query("v1/volumes", { stale: true, namespace: namespace.value, filter })}
        empty={
          <div class="empty">
            <b>{filter ? "No matching volumes" : "No volumes yet"}</b>A volume keeps a job's files when its allocations
            are replaced.
          </div>
        }
      />
    </>
  );
}
