/* Constants of managed certificates that the server and its clients share. */
#ifndef KVD_BASE_KEY_ID_H
#define KVD_BASE_KEY_ID_H

#define KEY_ID_SIZE 32           /* SHA-256 of a DER SubjectPublicKeyInfo */
#define ENROLL_ALPN "kvd-enroll" /* HTTP/2 for kvd.v1.Trust.Enroll only */

#endif
