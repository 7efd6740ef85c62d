// A proposal passes when more than half of the active members say yes. Until the
// service is open, founders who are not active yet count as members who have not
// voted, so that the first to become active cannot decide alone. Nothing is ever
// rejected: a proposal without a majority stays open until its proposer withdraws
// it. Ballots outlive their members, and not every service leaves out those of
// members who were removed since. A member needs no vote to make its own recovery
// key hybrid, which gives it nothing that it did not have.
export function resolve(proposal, proposerId, votes, proposalId) {
  const service = ccf.kv["public:ccf.gov.service.info"].get(new ArrayBuffer(8));
  const opening = service !== undefined && ccf.bufToJsonCompatible(service).status === "Opening";
  // The first transaction wrote the certificates of the founders, and a vote all others.
  const isFounder = (id) => ccf.kv["public:ccf.gov.members.certs"].getVersionOfPreviousWrite(id) === 1;
  const active = new Set();
  let awaited = 0;
  ccf.kv["public:ccf.gov.members.info"].forEach((row, id) => {
    if (ccf.bufToJsonCompatible(row).status === "Active") {
      active.add(ccf.bufToStr(id));
    } else if (opening && isFounder(id)) {
      awaited += 1;
    }
  });
  const steps = proposal.length < 16384 && proposal.includes("set_hybrid_recovery_key") ? JSON.parse(proposal).actions : [];
  const isOwnKey = steps?.length === 1 && steps[0].name === "set_hybrid_recovery_key" && steps[0].args?.member_id === proposerId;
  if (isOwnKey && !opening) {
    return "Accepted";
  }
  const yes = votes.filter(({ member_id, vote }) => vote && active.has(member_id));
  return yes.length > Math.floor((active.size + awaited) / 2) ? "Accepted" : "Open";
}
