// The parts of the global `ccf` that this sample uses. @microsoft/ccf-app has all of them.

declare const ccf: {
  kv: Record<
    string,
    {
      get(key: ArrayBuffer): ArrayBuffer | undefined;
      has(key: ArrayBuffer): boolean;
      set(key: ArrayBuffer, value: ArrayBuffer): void;
    }
  >;
  strToBuf(text: string): ArrayBuffer;
  bufToStr(bytes: ArrayBuffer): string;
  crypto: { digest(algorithm: "SHA-256", data: ArrayBuffer): ArrayBuffer };
  rpc: { setApplyWrites(apply: boolean): void; setClaimsDigest(digest: ArrayBuffer): void };
};
