// Decides which servers are drawn together outside lessons. A group is {members, isChain}.
//
// The groups are the partitions, but a kill or a revival leaves them as they are, so that no node moves.

const MAX_CHAIN = 7;

/** Returns the servers in the order of their chain, or null if they do not form a short one. */
function asChain(members, links) {
  if (members.length < 3) return members;
  if (members.length > MAX_CHAIN || !members.every((id) => links.get(id)?.length <= 2)) return null;
  const end = members.find((id) => links.get(id).length === 1);
  if (!end) return null;
  const chain = [end];
  while (chain.length < members.length) chain.push(links.get(chain.at(-1)).find((id) => id !== chain.at(-2)));
  return chain;
}

/** Returns the groups after a change of servers or links. A dead server stays with a server of its earlier group. */
export function regroup(before, after) {
  const ids = [...after.servers.keys()];
  const isKilledOrRevived = (id) => !before.servers.get(id) !== !after.servers.get(id);
  if (ids.length === before.servers.size && ids.some(isKilledOrRevived)) return before.groups;
  const partitions = after.partitions();
  const groups = new Map(); // a partition, or a dead server that is alone → the members
  for (const id of ids) {
    const companions = (!after.servers.get(id) &&
      before.groups.find(({ members }) => members.includes(id))?.members) || [id];
    const home = partitions.find((members) => companions.some((one) => members.includes(one))) ?? id;
    groups.set(home, [...(groups.get(home) ?? []), id]);
  }
  return [...groups.values()].map((members) => {
    const chain = asChain(members, after.servers);
    return { members: chain ?? members, isChain: Boolean(chain) };
  });
}
