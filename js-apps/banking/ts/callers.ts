// Who may do what. Identities and roles are governance's: users and their data
// are written by proposals that members vote on, never by this application.
import type { Request } from "@microsoft/ccf-app/endpoints.js";
import { ccf, Table } from "./host";
import { forbidden, notFound } from "./errors";

interface UserData {
  role?: string; // "auditor" may read everything
  frozen?: boolean; // may look but not pay
}

const users = new Table<{ user_data?: UserData }>("public:ccf.gov.users.info");

interface CertificateCaller {
  policy: string;
  id: string;
  account?: string; // older nodes lack it
}

function callerOf(request: Request): CertificateCaller {
  return request.caller as unknown as CertificateCaller;
}

// userOf names the calling user, by an id that outlasts its certificate.
export function userOf(request: Request): string {
  const caller = callerOf(request);
  return caller.account ?? namedUser(caller.id);
}

export function memberOf(request: Request): string {
  return callerOf(request).id;
}

// namedUser does the same for the id of any certificate that a user has had.
export function namedUser(id: string): string {
  return mapId("public:ccf.gov.users.accounts", id);
}

// currentId is the id under which governance has a user now.
function currentId(user: string): string {
  return mapId("public:ccf.gov.users.current", user);
}

function mapId(table: string, id: string): string {
  const other = ccf.kv[table]!.get(ccf.strToBuf(id));
  return other === undefined ? id : ccf.bufToStr(other);
}

function dataOf(user: string): UserData {
  return users.get(currentId(user))?.user_data ?? {};
}

export function requireMayPay(user: string): void {
  if (dataOf(user).frozen === true) {
    throw forbidden("The consortium has frozen the accounts of this user.");
  }
}

// requireAuditor lets in only users whom members have voted auditors.
export function requireAuditor(request: Request): void {
  const caller = callerOf(request);
  if (caller.policy === "member_cert" || dataOf(caller.id).role !== "auditor") {
    throw forbidden("Only users whom members have voted auditors may access this endpoint.");
  }
}

// requireUser refuses accounts for ids that governance does not know.
export function requireUser(user: string): void {
  if (!knownUser(user)) {
    throw notFound(`No user ${user}.`);
  }
}

function knownUser(user: string): boolean {
  return new Table("public:ccf.gov.users.certs").has(currentId(user));
}
