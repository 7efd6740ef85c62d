// The endpoints of the banking application; app.json names them.
import type { Request, Response } from "@microsoft/ccf-app/endpoints.js";
import { answering, forbidden, notFound } from "./errors";
import { deposit as book, find, open, pay } from "./bank";
import { memberOf, namedUser, requireAuditor, requireMayPay, requireUser, userOf } from "./callers";
import { ccf, hex, sha256 } from "./host";
import * as input from "./input";
import { accountKey, accounts, claimOf, lineKey, linePrefix, lines, transfers, type Transfer } from "./model";

const PAGE = 100; // lines or transfers in one answer
const MAX_START = 1e9;

// ---- members: opening accounts and bringing money in -----------------------

export const open_account = answering((request: Request): Response => {
  const user = namedUser(request.params.user!);
  requireUser(user);
  const account = open(accountKey(user, input.name(request.params.account, "account")));
  return { statusCode: 201, body: account };
});

export const deposit = answering((request: Request): Response => {
  const body = input.bodyOf(request);
  const key = accountKey(namedUser(request.params.user!), input.name(request.params.account, "account"));
  const amount = input.amount(body.amount);
  book(memberOf(request), key, amount, input.reference(body.reference));
  return { body: { deposited: amount } }; // the balance is not the member's to see
});

// ---- users: their own accounts ---------------------------------------------

export const balance = answering((request: Request): Response => {
  return { body: find(ownAccount(request)) };
});

export const statement = answering((request: Request): Response => {
  const key = ownAccount(request);
  const account = find(key);
  const first = Math.max(1, input.queryNumber(request, "from", 1, MAX_START));
  const found = lines
    .range({ prefix: linePrefix(key), after: lineKey(key, first - 1), limit: PAGE })
    .map(([, line], i) => ({ version: first + i, ...line }));
  const from = first + PAGE;
  const next = from <= account.version ? { next: from, nextLink: `${request.path}?from=${from}` } : {};
  return { body: { balance: account.balance, lines: found, ...next } };
});

export const transfer = answering((request: Request): Response => {
  const user = userOf(request);
  requireMayPay(user);
  const body = input.bodyOf(request);
  const done = pay(
    {
      id: input.name(body.id, "id"),
      from: ownAccount(request),
      to: accountKey(namedUser(input.name(body.to_user, "to_user")), input.name(body.to_account, "to_account")),
      amount: input.amount(body.amount),
      reference: input.reference(body.reference),
    },
    input.optionalVersion(body.expected_version),
  );
  if (!done.repeated) {
    ccf.rpc.setClaimsDigest(sha256(done.claim));
  }
  return { statusCode: done.repeated ? 200 : 201, body: { ...done.transfer, claim: done.claim, claims_digest: done.digest } };
});

function ownAccount(request: Request): string {
  return accountKey(userOf(request), input.name(request.params.account, "account"));
}

// receipt serves a party of the transfer, or an auditor, the proof of it: the
// receipt of the transaction named by the request header, and the claim whose
// digest the receipt covers. It reads the past, so it is a historical endpoint.
export const receipt = answering((request: Request): Response => {
  const state = ccf.historicalState!;
  const value = state.kv["bank.transfers"]!.get(ccf.strToBuf(request.params.id!));
  if (value === undefined) {
    throw notFound("That transaction did not make this transfer.");
  }
  const made: Transfer = ccf.bufToJsonCompatible(value);
  if (!isParty(userOf(request), made)) {
    throw forbidden("Only the two parties may access the receipt of a transfer.");
  }
  const claim = claimOf(made);
  return {
    body: {
      transaction_id: state.transactionId,
      claim,
      claims_digest: hex(sha256(claim)),
      receipt: state.receipt,
    } as never,
  };
});

function isParty(user: string, t: Transfer): boolean {
  return t.from.startsWith(`${user}/`) || t.to.startsWith(`${user}/`);
}

// ---- auditors ---------------------------------------------------------------

export const audit_accounts = answering((request: Request): Response => {
  requireAuditor(request);
  let total = 0;
  const all = accounts.range().map(([key, account]) => {
    total += account.balance;
    return { account: key, ...account };
  });
  return { body: { accounts: all, total } };
});

// audit_transfers pages by id. Each page costs the same with "after"; with
// "from", which counts rows, it costs as much as all pages before it.
export const audit_transfers = answering((request: Request): Response => {
  requireAuditor(request);
  const start = input.queryNumber(request, "from", 0, MAX_START);
  const after = input.queryName(request, "after");
  const rows = transfers.range({ after, limit: start + PAGE + 1 }).slice(start); // one more: is there a next page?
  const page = rows.slice(0, PAGE).map(([, made]) => ({ ...made, claims_digest: hex(sha256(claimOf(made))) }));
  if (rows.length <= PAGE) {
    return { body: { transfers: page } };
  }
  const last = page.at(-1)!.id;
  const next = after === undefined ? start + PAGE : undefined;
  return { body: { transfers: page, next, next_after: last, nextLink: `${request.path}?after=${last}` } };
});
