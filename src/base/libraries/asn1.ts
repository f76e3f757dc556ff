/** The structures of X.509, and their encoding. The build puts the libraries in the place of this file (decision 0118). */
export { AsnConvert, OctetString } from '@peculiar/asn1-schema';
export * as x509 from '@peculiar/asn1-x509';
