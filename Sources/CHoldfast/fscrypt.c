// The kernel's file encryption (Documentation/filesystems/fscrypt.rst), and the wrapping of its key.
#include "CHoldfast.h"

#include <errno.h>
#include <linux/fscrypt.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <string.h>
#include <sys/ioctl.h>

int chf_fscrypt_identifier(int directory, uint8_t *identifier) {
    struct fscrypt_get_policy_ex_arg found = {.policy_size = sizeof found.policy};
    if (ioctl(directory, FS_IOC_GET_ENCRYPTION_POLICY_EX, &found) != 0) return errno;
    if (found.policy.version != FSCRYPT_POLICY_V2) return EINVAL;
    memcpy(identifier, found.policy.v2.master_key_identifier, CHF_DISK_KEY_ID_BYTES);
    return 0;
}

int chf_fscrypt_lacks_key(int directory, const uint8_t *identifier) {
    struct fscrypt_get_key_status_arg asked = {.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER};
    memcpy(asked.key_spec.u.identifier, identifier, CHF_DISK_KEY_ID_BYTES);
    if (ioctl(directory, FS_IOC_GET_ENCRYPTION_KEY_STATUS, &asked) != 0) return 0;
    return asked.status != FSCRYPT_KEY_STATUS_PRESENT;
}

int chf_fscrypt_add_key(int directory, const uint8_t *key, uint8_t *identifier) {
    union {
        struct fscrypt_add_key_arg head;
        uint8_t bytes[sizeof(struct fscrypt_add_key_arg) + CHF_DISK_KEY_BYTES];
    } added = {.bytes = {0}};
    added.head.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER;
    added.head.raw_size = CHF_DISK_KEY_BYTES;
    memcpy(added.bytes + sizeof added.head, key, CHF_DISK_KEY_BYTES);
    int error = ioctl(directory, FS_IOC_ADD_ENCRYPTION_KEY, &added) == 0 ? 0 : errno;
    memcpy(identifier, added.head.key_spec.u.identifier, CHF_DISK_KEY_ID_BYTES);
    OPENSSL_cleanse(&added, sizeof added);
    return error;
}

int chf_fscrypt_encrypt(int directory, const uint8_t *identifier) {
    struct fscrypt_policy_v2 policy = {
        .version = FSCRYPT_POLICY_V2,
        .contents_encryption_mode = FSCRYPT_MODE_AES_256_XTS,
        .filenames_encryption_mode = FSCRYPT_MODE_AES_256_CTS,
        .flags = FSCRYPT_POLICY_FLAGS_PAD_32,
    };
    memcpy(policy.master_key_identifier, identifier, CHF_DISK_KEY_ID_BYTES);
    return ioctl(directory, FS_IOC_SET_ENCRYPTION_POLICY, &policy) == 0 ? 0 : errno;
}

// Runs AES key wrap (RFC 3394) in either direction. The secret may be a passphrase, so scrypt makes guessing slow.
int chf_key_wrap(
    int wraps, const uint8_t *secret, size_t secret_count, const uint8_t *salt, const uint8_t *from, uint8_t *to
) {
    uint8_t derived[32];
    int error = ENOMEM, written = 0, count = wraps ? CHF_DISK_KEY_BYTES : CHF_WRAPPED_KEY_BYTES;
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    if (cipher
        && EVP_PBE_scrypt(
            (const char *)secret, secret_count, salt, CHF_SALT_BYTES, 1 << 15, 8, 1, 64 << 20, derived, sizeof derived)
        && EVP_CipherInit_ex(cipher, EVP_aes_256_wrap(), NULL, derived, NULL, wraps)) {
        error = EVP_CipherUpdate(cipher, to, &written, from, count) > 0 && written > 0 ? 0 : EKEYREJECTED;
    }
    EVP_CIPHER_CTX_free(cipher);
    OPENSSL_cleanse(derived, sizeof derived);
    return error;
}
